- name: Ask whether the node runs with its present files
  ansible.builtin.script: >-
    state.sh rabbitmq-server /usr/lib/erlang/lib /usr/lib/rabbitmq/bin /etc/rabbitmq/rabbitmq.conf /etc/rabbitmq/rabbitmq-env.conf
    /etc/rabbitmq/advanced.config /etc/rabbitmq/enabled_plugins /etc/rabbitmq/conf.d /etc/rabbitmq/hubex
  register: broker
  changed_when: false

- when: broker.stdout | trim != 'current' or not found.has_version
  vars:
    start_node: start-node.sh {{ hubex_rabbitmq | quote }} {{ hubex_patience_seconds }}
    # An empty node joins the oldest node that answers, as soon as one peer does. Three empty nodes that start together may
    # hear different peers, and form two clusters. So the third waits for the other two.
    joins_later: "{{ found.data == [] and inventory_hostname == machines | last }}"
  block:
    - name: Start a node that does not run
      ansible.builtin.script: "{{ start_node }}"
      when: broker.stdout | trim == 'stopped' and not joins_later

    - name: Start an empty third node, now that the others are a cluster
      ansible.builtin.script: "{{ start_node }}"
      when: broker.stdout | trim == 'stopped' and joins_later

    - name: Restart a node when the others can spare it
      ansible.builtin.script: "{{ start_node }}"
      when: broker.stdout | trim != 'stopped'
      throttle: 1
      register: drained

# A pilot fetches only the lists of its links' partners.
- name: Set the timer of the revocation lists
  ansible.builtin.systemd_service: {name: hubex-revocation-lists.timer, enabled: true, state: started}

- name: Fetch the revocation lists, unless that has succeeded with these sources
  ansible.builtin.shell: |
    show() { systemctl show --timestamp=us+utc --value --property "$1" hubex-revocation-lists; }
    began=$(show ExecMainStartTimestamp)
    news=$(find /etc/rabbitmq/tls/sources /etc/rabbitmq/tls/ca.pem -newerct "${began:-@0}")
    [ -z "$news" ] && [ "$(show Result)" = success ] && exit
    # Health decides what a failure means: the present lists may still be valid.
    systemctl start hubex-revocation-lists && echo fetched || journalctl -u hubex-revocation-lists -o cat -n 10
    [ -n "$(find /etc/rabbitmq/tls/crl -name '*.r[0-9]*')" ]
  register: fetched
  changed_when: fetched.stdout != ''
  when: not is_pilot
