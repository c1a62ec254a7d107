- name: Read how the node knows the others
  ansible.builtin.shell: cat /var/lib/rabbitmq/.erlang.cookie /etc/rabbitmq/tls/cluster.pem | tr -d '[:space:]' | sha256sum
  register: bond
  changed_when: false

- name: Refuse to split a cluster that runs
  ansible.builtin.assert:
    that: not found.node_runs or bond.stdout.split()[0] == wanted
    fail_msg: >-
      This node runs without TLS between the nodes, or with another cluster.pem or cookie than /etc/hubex on
      {{ keeper }}. It could not talk to a restarted one. Stop all nodes, then run the playbook again
      (docs/how-to/upgrade.md#a-hub-that-was-installed-by-hand).
    quiet: true
  vars:
    wanted: "{{ (secrets['erlang.cookie'] ~ secrets['cluster.pem']).split() | join | hash('sha256') }}"

- name: Refuse to drop settings that were written by hand
  ansible.builtin.assert:
    that: found.by_hand == []
    fail_msg: >-
      The playbook did not write {{ found.by_hand | join(' and ') }}. Keep what is yours, and move the files away
      (docs/how-to/upgrade.md#a-hub-that-was-installed-by-hand).
    quiet: true

# Only a node that runs can enable the feature flags that the next series requires.
- name: Refuse another RabbitMQ for the data of a stopped node
  ansible.builtin.assert:
    that: found.has_version or found.data == [] or found.node_runs or found.is_unfinished
    fail_msg: Set hubex_rabbitmq to the version that is installed. Change it when the hub is UP.
    quiet: true

- name: Choose the machines that cannot wait for UP
  ansible.builtin.set_fact:
    goes_first: >-
      {{ is_new or all_found | map(attribute='node_runs') is not any or found.is_unfinished or not found.has_router
         or hubex_repair.split(',') | intersect(['all', inventory_hostname]) != [] }}
