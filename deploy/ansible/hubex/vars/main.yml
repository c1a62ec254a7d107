# What lies where. Nothing here is a setting.

shipped: "{{ playbook_dir }}/.."
# In a pattern, a folder such as `hubex[1]` must stand for itself. `*` finds no hidden file, such as the `._x` of a Mac.
wildcard: '([*?[])'
as_itself: '[\1]'
shipped_pattern: "{{ shipped | regex_replace(wildcard, as_itself) }}"
sources_pattern: "{{ hubex_certificates | regex_replace(wildcard, as_itself) }}/sources/*"
# `~$x` is the lock file of Word or Excel.
sources: "{{ sources_pattern | fileglob | reject('search', '/~[$][^/]*$') | sort }}"
machines: "{{ groups.hubex }}"
node: rabbit@{{ inventory_hostname }}
# The balancer has the clients' port, 5671, on the same machines.
node_port: 5673
is_pilot: "{{ hubex_certificates == 'pilot' }}"
has_backup: "{{ hubex_backup_repository != '' }}"
has_paging: "{{ hubex_pager_url != '' or hubex_mail_address != '' }}"
sandbox_machine: "{{ machines[0] }}"
# An invitation is valid on one machine, so that one revocation ends it.
invitations_machine: "{{ sandbox_machine }}"
page_units: [hubex-ihm, hubex-sandbox]
services: >-
  {{ ['hubex', 'hubex-watch']
     + (['hubex-ihm'] if hubex_settings.ihm.url is defined else [])
     + (['hubex-sandbox'] if hubex_sandbox_url and inventory_hostname == sandbox_machine else []) }}
addresses: "{{ dict(machines | zip(machines | map('extract', hostvars, 'hubex_address'))) }}"
# The other machines of this run.
peers: "{{ ansible_play_hosts_all | reject('eq', inventory_hostname) | list }}"
# docs/reference/ports.md
ports_between_machines: >-
  {{ [4369, node_port, '6000-6500', 15671, 15690, 25672, '35672-35682']
     + ([9093, 9094, 9419, 9439, 15692] if has_paging else []) }}
locks: "{{ query('file', shipped ~ '/../requirements/hub.lock', shipped ~ '/../requirements/otel.lock') | join('\n') }}"
heading: "# Written by the playbook of hubex. Change the inventory, not this file."
unfinished: /var/lib/hubex-playbook.unfinished
# What tasks/look.yml found on each machine of this run.
all_found: "{{ ansible_play_hosts_all | map('extract', hostvars, 'found') }}"
is_new: "{{ all_found | map(attribute='has_router') is not any }}"
is_whole_run: "{{ ansible_play_hosts_all | length == machines | length }}"
with_authority: "{{ all_found | selectattr('has_authority') | map(attribute='name') | list }}"
with_secrets: "{{ all_found | selectattr('has_secrets') | map(attribute='name') | list }}"
# The machine whose /etc/hubex gives the secrets to the others.
keeper: "{{ (with_authority + with_secrets + machines) | first }}"
# Whether the keeper has a pilot's authority, or is about to make it. It has not while --limit leaves that machine out.
has_authority: "{{ is_pilot and (with_authority != [] or with_secrets == []) }}"
# The machine that takes from the backup what no machine has, or "". An empty machine is preferred.
needs_restore: "{{ is_whole_run and (with_secrets == [] or (is_pilot and with_authority == [])) }}"
restored_machine: "{{ (machines | reject('in', with_secrets) | list + machines) | first if needs_restore else '' }}"

# The settings that must be text. YAML reads `0123` as 83, `1.10` as 1.1, and `null` or nothing as None.
text_settings:
  - hubex_address
  - hubex_name
  - hubex_wheel
  - hubex_certificates
  - hubex_sandbox_url
  - hubex_first_directory
  - hubex_pager_url
  - hubex_mail_address
  - hubex_watchdog_url
  - hubex_runbooks_url
  - hubex_prometheus_folder
  - hubex_backup_repository
  - hubex_backup_password
  - hubex_rabbitmq
  - hubex_rabbitmq_key_url
  - hubex_metrics_address
  - hubex_repair
  - hubex_python
nested_settings:
  hubex_backup_environment: "{{ hubex_backup_environment }}"
  hubex_mail_settings: "{{ hubex_mail_settings }}"
  hubex_settings: "{{ hubex_settings }}"
# Alertmanager's settings that take a boolean or a list.
typed_mail_settings: >-
  hubex_mail_settings.*[._](tls|follow_redirects|enable_http2|insecure_skip_verify|proxy_from_environment|scopes|(headers|header)[.].*)$
# The names of the values that should be text and are not. hubex.toml has numbers too, and hubex checks their types. TOML has no null.
not_text: >-
  {%- set faulty = namespace(names=[]) -%}
  {%- for name in text_settings if lookup('vars', name, default='') is not string -%}
    {%- set faulty.names = faulty.names + [name] -%}
  {%- endfor -%}
  {%- for name, value in nested_settings.items() recursive -%}
    {%- set is_typed = name is match('hubex_settings') or name is match(typed_mail_settings) -%}
    {%- if value is mapping -%}
      {%- set _ = loop([name] | product(value) | map('join', '.') | zip(value.values())) -%}
    {%- elif value is none or not (value is string or is_typed) -%}
      {%- set faulty.names = faulty.names + [name] -%}
    {%- endif -%}
  {%- endfor -%}
  {{- faulty.names -}}

backup_environment: >-
  {{ {'RESTIC_REPOSITORY': hubex_backup_repository, 'RESTIC_PASSWORD': hubex_backup_password}
     | combine({'HUBEX_BACKUP_PRUNES': 'yes'} if inventory_hostname == machines[0] else {})
     | combine(hubex_backup_environment) }}
shipped_prometheus: "{{ lookup('file', shipped ~ '/prometheus/prometheus.yml') }}"
alertmanager: >-
  {{ lookup('file', shipped ~ '/alertmanager/alertmanager.yml') | alertmanager_config(
       hubex_pager_url, hubex_mail_address, {'smtp_from': 'hubex@' ~ hubex_name} | combine(hubex_mail_settings), hubex_watchdog_url) }}
packet_filter: /etc/prometheus/alertmanager.nft
# With +, a command runs as root. With -, its failure does not fail the site's firewall.
filter_steps:
  prometheus-alertmanager: [ExecStartPre=+]
  nftables: [ExecStartPost=-, ExecReload=-, ExecStopPost=-]
test_page_stamp: /var/lib/hubex-playbook.paged

usual_settings:
  broker:
    host: "{{ hubex_name }}"
    port: 5671
    ca_file: tls/ca.pem
    certificate_file: tls/hubex-router.pem
  management:
    url: https://{{ hubex_name }}:15671
    ca_file: tls/ca.pem
    password_file: admin.password
    certificate_file: tls/hubex-admin.pem
  monitor: {password_file: monitor.password}
  http: {host: "{{ hubex_metrics_address }}"}
  watch: {host: "{{ hubex_metrics_address }}", certificate_file: tls/hubex-watch.pem, token_file: watch.token}
  ihm: {file: /var/lib/hubex/ihm.sqlite}
  # The audit log's copy is not in the folder that the services write to.
  log: {target: /var/log/hubex/hub.log, audit_target: /var/log/hubex-audit.log}

# A program that prints the files matching its arguments as JSON, by their names. It strips what is not PEM, because the broker
# would take a line's end for a part of its password.
print_files: |
  import json, pathlib, sys
  texts = {file.name: file.read_text() for each in sys.argv[1:] for file in pathlib.Path().glob(each)}
  print(json.dumps({name: text if "-----" in text else text.strip() for name, text in texts.items()}))

certificates: [ca.pem, broker.pem, hubex-router.pem, hubex-watch.pem, hubex-admin.pem]
readers:
  broker: {owner: rabbitmq, group: rabbitmq, mode: "0400"}
  services: {owner: hubex-admin, group: hubex, mode: "0640"}
  router: {owner: hubex-admin, group: hubex-router, mode: "0640"}
  administrator: {owner: hubex-admin, group: hubex, mode: "0600"}
secret_files:
  - [erlang.cookie, broker, /var/lib/rabbitmq/.erlang.cookie]
  - [cluster.pem, broker, /etc/rabbitmq/tls/cluster.pem]
  - [admin.password, broker, /etc/rabbitmq/tls/admin.password]
  - [ca.pem, broker, /etc/rabbitmq/tls/ca.pem]
  - [broker.pem, broker, /etc/rabbitmq/tls/server.pem]
  - [ca.pem, services, /etc/hubex/tls/ca.pem]
  - [hubex-router.pem, router, /etc/hubex/tls/hubex-router.pem]
  - [hubex-watch.pem, services, /etc/hubex/tls/hubex-watch.pem]
  - [monitor.password, services, /etc/hubex/monitor.password]
  - [watch.token, services, /etc/hubex/watch.token]
  - [hubex-admin.pem, administrator, /etc/hubex/tls/hubex-admin.pem]
  - [broker.pem, administrator, /etc/hubex/tls/broker.pem]
  - [erlang.cookie, administrator, /etc/hubex/erlang.cookie]
  - [cluster.pem, administrator, /etc/hubex/cluster.pem]
  # Last: a machine that has it has all, and may be the keeper.
  - [admin.password, administrator, /etc/hubex/admin.password]

# Files of deploy/, and their folder on a machine.
shipped_folders:
  rabbitmq/rabbitmq.conf: /etc/rabbitmq
  rabbitmq/advanced.config: /etc/rabbitmq
  rabbitmq/enabled_plugins: /etc/rabbitmq
  rabbitmq/hubex/*: /etc/rabbitmq/hubex
  haproxy/haproxy.cfg: /etc/haproxy
  systemd/*: /etc/systemd/system
  systemd/haproxy.service.d/*: /etc/systemd/system/haproxy.service.d
  commands.sh: /usr/local/share/hubex
shipped_files: |
  {% for pattern, folder in shipped_folders.items() %}
  {% for file in (shipped_pattern ~ '/' ~ pattern) | fileglob %}
  {{ folder }}/{{ file | basename }}: {{ file | to_json(ensure_ascii=false) }}
  {% endfor %}
  {% endfor %}
site_files:
  - /etc/rabbitmq/rabbitmq-env.conf
  - /etc/rabbitmq/conf.d/10-site.conf
  - /etc/default/haproxy
  - /etc/haproxy/admin-networks
  - /etc/default/hubex-ihm
  - /etc/default/hubex-sandbox
