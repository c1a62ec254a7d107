- name: Require UP before the change
  ansible.builtin.script: await-up.sh --rolling {{ hubex_patience_seconds }} 1
  changed_when: false
  when: not goes_first

- name: Mark the machine as unfinished
  ansible.builtin.command: touch {{ unfinished }}
  changed_when: false

- ansible.builtin.import_tasks: files.yml
- ansible.builtin.import_tasks: broker.yml
- ansible.builtin.import_tasks: services.yml
- ansible.builtin.import_tasks: backup.yml
  tags: backup

- name: Require UP after the change
  ansible.builtin.script: await-up.sh --rolling {{ hubex_patience_seconds }} 3 {{ services | join(' ') }}
  changed_when: false

- name: Let a node that has come back lead queues again
  ansible.builtin.command: rabbitmq-queues rebalance quorum
  when: drained is changed
  throttle: 1

- name: Mark the machine as finished
  ansible.builtin.command: rm {{ unfinished }}
  changed_when: false
