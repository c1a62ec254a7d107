# What lies where. Nothing here is a setting.

shipped: "{{ playbook_dir }}/.."
machines: "{{ groups.hubex }}"
node: rabbit@{{ inventory_hostname }}
# The balancer has the clients' port, 5671, on the same machines.
node_port: 5673
is_pilot: "{{ hubex_certificates == 'pilot' }}"
has_backup: "{{ hubex_backup_repository != '' }}"
has_paging: "{{ hubex_pager_url != '' or hubex_mail_address != '' }}"
sandbox_machine: "{{ machines[0] }}"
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

backup_environment: >-
  {{ {'RESTIC_REPOSITORY': hubex_backup_repository, 'RESTIC_PASSWORD': hubex_backup_password}
     | combine({'HUBEX_BACKUP_PRUNES': 'yes'} if inventory_hostname == machines[0] else {})
     | combine(hubex_backup_environment) }}
shipped_prometheus: "{{ lookup('file', shipped ~ '/prometheus/prometheus.yml') }}"
alertmanager: >-
  {{ lookup('file', shipped ~ '/alertmanager/alertmanager.yml') | alertmanager_config(
       hubex_pager_url, hubex_mail_address, {'smtp_from': 'hubex@' ~ hubex_name} | combine(hubex_mail_settings), hubex_watchdog_url) }}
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
  {% for file in query('fileglob', shipped ~ '/' ~ pattern) %}
  {{ folder }}/{{ file | basename }}: {{ file | to_json }}
  {% endfor %}
  {% endfor %}
site_files:
  - /etc/rabbitmq/rabbitmq-env.conf
  - /etc/rabbitmq/conf.d/10-site.conf
  - /etc/default/haproxy
  - /etc/haproxy/admin-networks
  - /etc/default/hubex-ihm
  - /etc/default/hubex-sandbox
