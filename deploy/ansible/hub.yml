# Installs, upgrades and repairs a hub on three machines: docs/how-to/install-on-machines.md.
#
# Invariant: a hub that serves is changed on one machine at a time, from UP to UP. A node stops only when the others can spare
# it, and no data are deleted. What needs a restart is read from the machine, so a run that was cut can be run again.

- name: Prepare, and disturb nothing that runs
  # Ansible only warns of an inventory that it cannot read, and would end with success.
  hosts: "{{ 'hubex' if 'hubex' in groups else undef('The inventory has no group hubex, or cannot be read: see the warnings above.') }}"
  <<: &usual
    become: true
    gather_facts: false
    any_errors_fatal: true
  tasks:
    - ansible.builtin.import_role: {name: hubex, tasks_from: look}
    - ansible.builtin.include_role: {name: hubex, tasks_from: network}
      loop: [0, 1]
      loop_control: {loop_var: parity}
    - ansible.builtin.import_role: {name: hubex, tasks_from: program}
    - ansible.builtin.include_role: {name: hubex, tasks_from: restore}
      when: has_backup
    - ansible.builtin.import_role: {name: hubex, tasks_from: secrets}
    - ansible.builtin.import_role: {name: hubex, tasks_from: order}

- name: Bring up what is new, stopped or to be repaired
  hosts: hubex
  <<: *usual
  tasks:
    - ansible.builtin.include_role: {name: hubex, tasks_from: machine}
      when: goes_first

- name: Change one machine after the other
  hosts: hubex
  serial: 1
  <<: *usual
  tasks:
    - ansible.builtin.include_role: {name: hubex, tasks_from: machine}
      when: not goes_first

- name: Change what needs the new release on every machine
  hosts: hubex
  <<: *usual
  tasks:
    - ansible.builtin.include_role: {name: hubex, tasks_from: topology}
      when: inventory_hostname == keeper and is_whole_run
    - name: Require UP, now that all routers want the same policies
      ansible.builtin.script: hubex/files/await-up.sh {{ hubex_patience_seconds }} 1
      changed_when: false
    - ansible.builtin.import_role: {name: hubex, tasks_from: monitoring}
