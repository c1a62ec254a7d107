# Defaults. Change them in the `vars` of your inventory.

# Keys of hubex.toml (docs/reference/configuration.md), such as {hub: {id: fr.fire.hub}}. With `ihm.url`, every machine serves
# the operators' pages and the public endpoints.
hubex_settings: {}
# Where vendors reach their sandbox, such as https://essais.example.org. The first machine serves it.
hubex_sandbox_url: ""
# Files and folders that these keys name, such as `packs`. They are copied to /etc/hubex, for the services to read.
hubex_files: []
# The directory of a new hub. Later it is never read.
hubex_first_directory: "{{ playbook_dir }}/../kubernetes/example/clients.toml"

# Paging (docs/how-to/set-up-monitoring.md). With either address, each machine runs Prometheus and Alertmanager.
# The pager is a webhook that gets the critical alerts. The mail address gets all alerts.
hubex_pager_url: ""
hubex_mail_address: ""
# Alertmanager's `smtp_` settings, such as {smtp_smarthost: "mail.example.org:587"}. By default each machine has a mail server.
hubex_mail_settings: {}
# A service outside that expects a call every minute, and raises the alarm when the monitoring itself has stopped.
hubex_watchdog_url: ""
# Where those who get an alert read docs/alerts.md.
hubex_runbooks_url: file:///usr/local/share/hubex/alerts.md
# For a site with its own Prometheus: a folder on your machine that gets the files to import.
hubex_prometheus_folder: ""
# Where routers, watches and nodes show their metrics, in plain HTTP.
hubex_metrics_address: "{{ hubex_address if has_paging or hubex_prometheus_folder else '127.0.0.1' }}"

# The backup (docs/how-to/back-up.md): a repository as restic names it, the password that encrypts it, and the variables that
# its storage needs, such as {AWS_ACCESS_KEY_ID: …}.
hubex_backup_repository: ""
hubex_backup_password: ""
hubex_backup_environment: {}

# The Python that runs hubex on the machines, by its name or its path (docs/how-to/install-on-machines.md#python).
hubex_python: python3.14

# The version of the package rabbitmq-server. A machine keeps what it has while that fits, and apt installs no other.
hubex_rabbitmq: 4.3.*
# The package source of RabbitMQ's makers, or your mirror of it, and its signing key. With "", the machine's own sources serve.
hubex_rabbitmq_source: https://deb1.rabbitmq.com/rabbitmq-server/debian/{{ found.release }}
hubex_rabbitmq_key_url: https://keys.openpgp.org/vks/v1/by-fingerprint/0A9AF2115F4687BD29803A206B73A36E6026DFCA

# How long a run waits for UP, for a node to start, and until the others can spare a node.
hubex_patience_seconds: 300
# On the command line: machines to set right although health is not UP, such as `mq2` or `all`.
hubex_repair: ""

ansible_python_interpreter: /usr/bin/python3
# Faster, and needed to act as an account that is not root.
ansible_pipelining: true
# The accounts of the hub have no home.
ansible_remote_tmp: /tmp
