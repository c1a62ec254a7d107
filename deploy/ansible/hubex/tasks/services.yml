- ansible.builtin.include_tasks: service.yml
  vars:
    unit: haproxy
    reads: [/usr/sbin/haproxy, /etc/haproxy, /etc/default/haproxy]

- become_user: hubex-admin
  environment: {HUBEX_OPERATOR: "{{ lookup('env', 'USER') or 'playbook' }}"}
  block:
    # A clients.toml that is there already comes from a backup.
    - name: Give a new hub its directory
      ansible.builtin.shell:
        cmd: |
          set -e
          ! hubex topology export >/dev/null 2>&1 || exit 0
          [ ! -e clients.toml ] || exec hubex topology apply
          install -m 0640 /dev/stdin playbook.toml
          HUBEX_DIRECTORY__FILE=$PWD/playbook.toml hubex topology apply
        stdin: "{{ lookup('file', hubex_first_directory) }}"
        chdir: /etc/hubex
      when: is_new and inventory_hostname == keeper
      # The balancer needs some seconds to trust the nodes.
      retries: 3

- ansible.builtin.include_tasks: topology.yml

- ansible.builtin.include_tasks: service.yml
  loop: "{{ services }}"
  loop_control: {loop_var: unit}
  vars:
    files: "{{ ['/etc/hubex'] | product(['hubex.toml'] + hubex_files | map('basename')) | map('path_join') }}"
    reads: "{{ ['/opt/hubex'] + files + (['/etc/default/' ~ unit] if unit in page_units else []) }}"

- name: Stop pages that are not wanted
  ansible.builtin.systemd_service: {name: "{{ item }}", enabled: false, state: stopped}
  loop: "{{ page_units | reject('in', services) }}"
