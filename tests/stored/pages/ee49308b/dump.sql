BEGIN TRANSACTION;
CREATE TABLE arrival (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    sender TEXT NOT NULL, recipient TEXT NOT NULL, kind TEXT NOT NULL, use_case TEXT NOT NULL,
    case_id TEXT NOT NULL,
    about TEXT NOT NULL, title TEXT NOT NULL, state TEXT NOT NULL, code INTEGER NOT NULL,
    reason TEXT NOT NULL, is_exercise INTEGER,
    PRIMARY KEY (vhost, id, publisher, client)
) WITHOUT ROWID;
INSERT INTO "arrival" VALUES('15-nexsis_v1.9','answer-to-by-software','fr.health.samu500','fr.fire.nexsis.sdis-50','fr.health.samu500','fr.fire.nexsis.sdis-50','Ack','RC-REF','case-of-answer-to-by-software','by-software','','delivered',0,'',0);
INSERT INTO "arrival" VALUES('15-nexsis_v1.9','by-software','fr.fire.nexsis','fr.health.samu500','fr.fire.nexsis.sdis-50','fr.health.samu500','Report','RC-EDA','case-of-by-software','','','acknowledged',0,'',0);
INSERT INTO "arrival" VALUES('15-nexsis_v1.9','exercise','fr.fire.nexsis','fr.health.samu500','fr.fire.nexsis.sdis-50','fr.health.samu500','Report','RC-EDA','case-of-exercise','','Malaise','delivered',0,'',1);
INSERT INTO "arrival" VALUES('15-nexsis_v1.9','expired','fr.fire.nexsis','fr.health.samu500','fr.fire.nexsis.sdis-50','fr.health.samu500','Report','RC-EDA','case-of-expired','','','refused',400,'expired',0);
CREATE TABLE body (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL, content BLOB NOT NULL, recipient TEXT NOT NULL,
    PRIMARY KEY (vhost, id, publisher, client, recipient)
);
INSERT INTO "body" VALUES('15-nexsis_v1.9','exercise','fr.fire.nexsis','fr.fire.nexsis',1790996401.0,CAST('{"distributionStatus": "Exercise", "note": "exercise à sender"}' AS BLOB),'fr.health.samu500');
INSERT INTO "body" VALUES('15-nexsis_v1.9','exercise','fr.fire.nexsis','fr.health.samu500',1790996401.0,CAST('{"distributionStatus": "Exercise", "note": "exercise à recipient"}' AS BLOB),'fr.health.samu500');
CREATE TABLE heard (source TEXT PRIMARY KEY, number INTEGER NOT NULL) WITHOUT ROWID;
INSERT INTO "heard" VALUES('watch',1791000000000006);
CREATE TABLE invitation (
    token TEXT NOT NULL UNIQUE, name TEXT NOT NULL, clients TEXT NOT NULL,
    is_operator INTEGER NOT NULL,
    ends_at REAL NOT NULL
, made_at REAL NOT NULL DEFAULT 0);
INSERT INTO "invitation" VALUES('a77837a2eefce451cb48f06e43153086809e7ffc7d0f1b72f7d499e11e574e93','Zoé d''Arc','["fr.health.samu500","fr.fire.nexsis"]',0,1791086400.0,1791000000.0);
INSERT INTO "invitation" VALUES('8b45a7410eba72b31823ccb8639916babcd9a32cdb8c3b0937db69f64ac1d84d','Operator','["fr.health.samu500"]',1,1791172800.0,1791000000.0);
INSERT INTO "invitation" VALUES('465943cfda492897d83548e5499e4ec1d09e3dba91c13f9d9fc7a63a99da8533','Signed','[]',2,1791259200.0,1791000000.0);
CREATE TABLE login (
    cookie TEXT PRIMARY KEY, name TEXT NOT NULL, ends_at REAL NOT NULL
) WITHOUT ROWID;
INSERT INTO "login" VALUES('65288ddece5d271d57c231b04905ee52c0bdb48a457deadfcec3646efb01da1d','Logged in',1791003600.0);
CREATE TABLE message (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, changed INTEGER NOT NULL,
    at REAL NOT NULL,
    sender TEXT NOT NULL, recipient TEXT NOT NULL, kind TEXT NOT NULL, use_case TEXT NOT NULL,
    case_id TEXT NOT NULL,
    about TEXT NOT NULL, title TEXT NOT NULL, state TEXT NOT NULL, code INTEGER NOT NULL,
    reason TEXT NOT NULL, is_exercise INTEGER,
    PRIMARY KEY (vhost, id, publisher)
);
INSERT INTO "message" VALUES('15-nexsis_v1.9','exercise','fr.fire.nexsis',1791000000005,1790996401.0,'fr.fire.nexsis.sdis-50','fr.health.samu500','Report','RC-EDA','case-of-exercise','','Malaise, Nantes','delivered',0,'',1);
INSERT INTO "message" VALUES('15-nexsis_v1.9','by-software','fr.fire.nexsis',1791000000006,1790996402.0,'fr.fire.nexsis.sdis-50','fr.health.samu500','Report','RC-EDA','case-of-by-software','','','acknowledged',0,'',0);
INSERT INTO "message" VALUES('15-nexsis_v1.9','answer-to-by-software','fr.health.samu500',1791000000007,1790996403.0,'fr.health.samu500','fr.fire.nexsis.sdis-50','Ack','RC-REF','case-of-answer-to-by-software','by-software','','delivered',0,'',0);
INSERT INTO "message" VALUES('15-nexsis_v1.9','expired','fr.fire.nexsis',1791000000008,1790996404.0,'fr.fire.nexsis.sdis-50','fr.health.samu500','Report','RC-EDA','case-of-expired','','','refused',400,'expired',0);
INSERT INTO "message" VALUES('15-nexsis_v1.9','every-field','fr.fire.nexsis',1791000000009,1790996406.125,'fr.fire.nexsis.sdis-50','fr.health.samu500','Report','RC-EDA','case-of-every-field','first-reference','','refused',500,'DEAD_LETTER_QUEUED',1);
CREATE TABLE player (client TEXT PRIMARY KEY, player TEXT NOT NULL) WITHOUT ROWID;
INSERT INTO "player" VALUES('fr.fire.nexsis','page');
INSERT INTO "player" VALUES('fr.health.samu500','software');
CREATE TABLE recent (
    id TEXT NOT NULL, client TEXT NOT NULL, at REAL NOT NULL, checksum INTEGER NOT NULL,
    line BLOB NOT NULL
);
INSERT INTO "recent" VALUES('exercise','fr.fire.nexsis',1790996401.0,2938468527,CAST('{"@timestamp":"2026-10-03T03:00:01Z","log.level":"info","message":"","event.action":"forwarded","event.dataset":"hubex.message","hubex.vhost":"15-nexsis_v1.9","hubex.distribution_id":"exercise","hubex.case_id":"case-of-exercise","hubex.sender":"fr.fire.nexsis.sdis-50","hubex.recipient":"fr.health.samu500","hubex.kind":"Report","hubex.use_case":"RC-EDA","hubex.client":"fr.fire.nexsis","hubex.queue":"fr.health.samu500.message","hubex.exercise":true}' AS BLOB));
INSERT INTO "recent" VALUES('by-software','fr.fire.nexsis',1790996402.0,2306712257,CAST('{"@timestamp":"2026-10-03T03:00:02Z","log.level":"info","message":"","event.action":"forwarded","event.dataset":"hubex.message","hubex.vhost":"15-nexsis_v1.9","hubex.distribution_id":"by-software","hubex.case_id":"case-of-by-software","hubex.sender":"fr.fire.nexsis.sdis-50","hubex.recipient":"fr.health.samu500","hubex.kind":"Report","hubex.use_case":"RC-EDA","hubex.client":"fr.fire.nexsis","hubex.queue":"fr.health.samu500.message","hubex.body_sha256":"33019400e54bc0c6d0ca0e24e54f27b924a7c8e17560dcbae74d42871e86a1d6"}' AS BLOB));
INSERT INTO "recent" VALUES('answer-to-by-software','fr.health.samu500',1790996403.0,1874120561,CAST('{"@timestamp":"2026-10-03T03:00:03Z","log.level":"info","message":"","event.action":"forwarded","event.dataset":"hubex.message","hubex.vhost":"15-nexsis_v1.9","hubex.distribution_id":"answer-to-by-software","hubex.case_id":"case-of-answer-to-by-software","hubex.references":"by-software","hubex.sender":"fr.health.samu500","hubex.recipient":"fr.fire.nexsis.sdis-50","hubex.kind":"Ack","hubex.use_case":"RC-REF","hubex.client":"fr.health.samu500","hubex.queue":"fr.fire.nexsis.ack"}' AS BLOB));
INSERT INTO "recent" VALUES('expired','fr.fire.nexsis',1790996404.0,672724987,CAST('{"@timestamp":"2026-10-03T03:00:04Z","log.level":"info","message":"","event.action":"forwarded","event.dataset":"hubex.message","hubex.vhost":"15-nexsis_v1.9","hubex.distribution_id":"expired","hubex.case_id":"case-of-expired","hubex.sender":"fr.fire.nexsis.sdis-50","hubex.recipient":"fr.health.samu500","hubex.kind":"Report","hubex.use_case":"RC-EDA","hubex.client":"fr.fire.nexsis","hubex.queue":"fr.health.samu500.message"}' AS BLOB));
INSERT INTO "recent" VALUES('expired','fr.fire.nexsis',1790996405.0,978021081,CAST('{"@timestamp":"2026-10-03T03:00:05Z","log.level":"info","message":"","event.action":"refused","event.dataset":"hubex.message","hubex.vhost":"15-nexsis_v1.9","hubex.distribution_id":"expired","hubex.case_id":"case-of-expired","hubex.sender":"fr.fire.nexsis.sdis-50","hubex.recipient":"fr.health.samu500","hubex.kind":"Report","hubex.use_case":"RC-EDA","hubex.client":"fr.fire.nexsis","hubex.queue":"fr.health.samu500.message","hubex.status_code":400,"event.reason":"expired","hubex.dead_in":"inbox"}' AS BLOB));
INSERT INTO "recent" VALUES('every-field','fr.fire.nexsis',1790996406.125,1396593587,CAST('{"@timestamp":"2026-10-03T03:00:06.125000Z","log.level":"warning","message":"message refusé, l''expéditeur le sait","event.action":"refused","event.dataset":"hubex.test","hubex.worker":3,"hubex.vhost":"15-nexsis_v1.9","hubex.distribution_id":"every-field","hubex.message_id":"inner-id","hubex.case_id":"case-of-every-field","hubex.references":"first-reference","hubex.sender":"fr.fire.nexsis.sdis-50","hubex.recipient":"fr.health.samu500","hubex.kind":"Report","hubex.use_case":"RC-EDA","hubex.client":"fr.fire.nexsis","hubex.queue":"fr.health.samu500.message","hubex.body_sha256":"5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a","hubex.body_bytes":4711,"hubex.attempt":2,"hubex.redelivered":true,"hubex.replayed":true,"hubex.possible_duplicate":true,"event.outcome":"failure","event.duration":7000000,"hubex.not_persistent":true,"hubex.converted":"xml","hubex.lost":"patient","hubex.filled":"owner","hubex.warnings":5,"hubex.ack_refused":true,"hubex.ack_step":"ERREUR","hubex.inbox_vhost":"15-nexsis_v1.9","hubex.traceparent":"00-11111111111111111111111111111111-2222222222222222-01","hubex.life_ms":90000,"hubex.status_code":500,"event.reason":"DEAD_LETTER_QUEUED","hubex.cause":"a shortened cause","hubex.rule":"no-medical-notes","hubex.dead_in":"fr.health.samu500.info","hubex.over_quota":true,"hubex.unreported":"inbox_full","hubex.unreported_to":"fr.health.samu140","hubex.more_references":[["second-reference",true,"INTEGRE",300]],"host.name":"hub1.example","hubex.exercise":true,"hubex.faults":[["patient.detail.age","pattern"]],"hubex.waited_ns":40000000,"hubex.delivered_as":["RS-RI","RS-SR"],"hubex.trial_pack":"3.4.1","hubex.trial_outcome":"passed","hubex.trial_faults":[["resource.vehicleType","enum"]]}' AS BLOB));
INSERT INTO "recent" VALUES('by-software','fr.health.samu500',1790996403.0,1874120561,CAST('{"@timestamp":"2026-10-03T03:00:03Z","log.level":"info","message":"","event.action":"forwarded","event.dataset":"hubex.message","hubex.vhost":"15-nexsis_v1.9","hubex.distribution_id":"answer-to-by-software","hubex.case_id":"case-of-answer-to-by-software","hubex.references":"by-software","hubex.sender":"fr.health.samu500","hubex.recipient":"fr.fire.nexsis.sdis-50","hubex.kind":"Ack","hubex.use_case":"RC-REF","hubex.client":"fr.health.samu500","hubex.queue":"fr.fire.nexsis.ack"}' AS BLOB));
CREATE TABLE revocation (name TEXT PRIMARY KEY, at REAL NOT NULL) WITHOUT ROWID;
INSERT INTO "revocation" VALUES('Revoked',1791000000.0);
CREATE TABLE revocations_known (since REAL NOT NULL);
INSERT INTO "revocations_known" VALUES(1790913600.0);
CREATE TABLE robot_copy (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL, title TEXT NOT NULL, content BLOB NOT NULL, recipient TEXT NOT NULL,
    PRIMARY KEY (id, publisher, client, recipient)
);
INSERT INTO "robot_copy" VALUES('15-nexsis_v1.9','by-software','fr.fire.nexsis','fr.health.samu500',1790996402.0,'Chute',CAST('{"distributionStatus": "Actual", "note": "by-software à robot"}' AS BLOB),'fr.health.samu500');
CREATE TABLE sent_copy (
    vhost TEXT NOT NULL, id TEXT NOT NULL, publisher TEXT NOT NULL, client TEXT NOT NULL,
    at REAL NOT NULL, title TEXT NOT NULL, content BLOB NOT NULL, sha256 TEXT NOT NULL,
    PRIMARY KEY (id, publisher, client, sha256)
);
INSERT INTO "sent_copy" VALUES('15-nexsis_v1.9','by-software','fr.fire.nexsis','fr.fire.nexsis',1790996402.0,'Chute, Saint-Lô',CAST('{"distributionStatus": "Actual", "note": "by-software à router"}' AS BLOB),'33019400e54bc0c6d0ca0e24e54f27b924a7c8e17560dcbae74d42871e86a1d6');
CREATE TABLE session (
    cookie TEXT PRIMARY KEY, token TEXT NOT NULL REFERENCES invitation (token) ON DELETE CASCADE
) WITHOUT ROWID;
INSERT INTO "session" VALUES('4179094aa1a84200f7271a49c49e625c4b606c00a1e4fe3510bc79d809af4010','a77837a2eefce451cb48f06e43153086809e7ffc7d0f1b72f7d499e11e574e93');
CREATE UNIQUE INDEX message_changed ON message (changed);
CREATE INDEX message_id ON message (id);
CREATE INDEX message_at ON message (at);
CREATE INDEX message_about ON message (about) WHERE about != '';
CREATE TRIGGER message_dropped AFTER DELETE ON message BEGIN
    DELETE FROM arrival WHERE vhost = old.vhost AND id = old.id AND publisher = old.publisher;
END;
CREATE UNIQUE INDEX recent_id ON recent (id, client, at, checksum);
CREATE INDEX sent_copy_at ON sent_copy (at);
CREATE INDEX message_publisher ON message (publisher, case_id);
CREATE INDEX arrival_client ON arrival (client, case_id);
CREATE INDEX body_at ON body (at);
CREATE INDEX robot_copy_at ON robot_copy (at);
COMMIT;
PRAGMA user_version = 9;
PRAGMA journal_mode = wal;
