- name: Check the inventory
  block:
    # The message has no value, because that may be a password.
    - name: Refuse a value that YAML has not read as text
      ansible.builtin.assert:
        that: not_text == []
        fail_msg: >-
          YAML reads no text in {{ not_text | join(', ') }}. Put the value between single quotes, or write '' for none
          (docs/how-to/install-on-machines.md#text-in-the-inventory). A backup that exists has the password that is in
          /etc/default/hubex-backup on the machines.
        quiet: true

    - name: Require settings that fit together
      ansible.builtin.assert:
        that:
          - machines | length == 3
          - hubex_address is defined and hubex_address is match('\S+$')
          - hubex_name not in machines and hubex_name is search('[a-z]') and hubex_name is match('[\w.-]+$')
          - hubex_wheel is file
          - is_pilot or ([hubex_certificates] | product(certificates) | map('path_join') | reject('file')) == []
          - hubex_repair.split(',') is subset(machines + ['all', ''])
          - hubex_backup_password != '' or not has_backup
          - hubex_backup_environment | reject('match', '[A-Za-z_]\w*$') == []
          - hubex_sandbox_url != '' or hubex_settings.ihm.vhosts is not defined
        quiet: true

    # `hubex pki fetch` reads no subfolder, and the clients of an authority without a list are refused. Ansible's `copy` takes
    # a `$` in a file's name for a variable.
    - name: Require sources of revocation lists that can be copied and read
      ansible.builtin.assert:
        that: sources != [] and unfit_sources == []
        fail_msg: >-
          {{ hubex_certificates }}/sources must hold files, none in a subfolder, and none with a $ in its name
          (docs/how-to/fetch-revocation-lists.md).
          {{ 'Move or rename ' ~ unfit_sources | join(', ') if unfit_sources else '' }}
        quiet: true
      vars:
        unfit_sources: "{{ (sources_pattern ~ '/*') | fileglob + sources | select('search', '[$][^/]*$') | list }}"
      when: not is_pilot

- name: Look at the machine
  ansible.builtin.shell: |
    ask() { name=$1 && shift && if "$@" >/dev/null 2>&1; then echo "$name: true"; else echo "$name: false"; fi; }
    list() { echo "$1: [$(sed 's/.*/"&"/' | paste -sd,)]"; }
    echo 'name: "{{ inventory_hostname }}"'
    echo "python: '$({{ hubex_python | quote }} -Ic 'import os; print(os.path.realpath(os.__file__))')'"
    ask has_python {{ hubex_python | quote }} -Ic 'import ensurepip, sys; sys.exit(sys.version_info < (3, 14))'
    echo "release: $(. /etc/os-release && echo "$VERSION_CODENAME")"
    ask has_router systemctl is-enabled hubex
    ask has_secrets test -s /etc/hubex/admin.password
    ask has_authority test -e /etc/hubex/tls/books.json
    ask node_runs systemctl is-active rabbitmq-server
    ask is_unfinished sh -c 'test -e {{ unfinished }} && ! hubex health | grep -x UP'
    ask has_version sh -c 'case $(dpkg-query -W rabbitmq-server | cut -f2) in {{ hubex_rabbitmq }}) ;; *) false ;; esac'
    ask has_data_elsewhere grep '^[^#]*MNESIA_' /etc/rabbitmq/rabbitmq-env.conf
    find /var/lib/rabbitmq/mnesia/ -maxdepth 1 -type d -name '*@*' ! -name '*-plugins-expand' -printf '%f\n' | list data
    grep -sLF '{{ heading }}' /etc/hubex/hubex.toml /etc/rabbitmq/conf.d/10-site.conf | list by_hand
  register: look
  changed_when: false

- name: Note what was found
  ansible.builtin.set_fact: {found: "{{ look.stdout | from_yaml }}"}

# The services cannot see the folders of users.
- name: Require a Python for hubex
  ansible.builtin.assert:
    that: found.has_python and found.python is not match('/(home|root)/')
    fail_msg: >-
      {{ hubex_python }} must be Python 3.14 or newer, with venv, outside /home and /root. Install it, or name another in
      hubex_python (docs/how-to/install-on-machines.md#python).
    quiet: true

- name: Require a majority of the machines
  ansible.builtin.assert:
    that: all_found | length >= (3 if is_new else 2)
    fail_msg: --limit may leave out one machine of a hub that is installed, and no more.
    quiet: true

- name: Refuse to hide a node's data
  ansible.builtin.assert:
    that: (found.data == [] or node in found.data) and not found.has_data_elsewhere
    fail_msg: >-
      The node {{ node }} would start empty beside other data {{ found.data }}. Name the machine as its node is named,
      and keep the data in /var/lib/rabbitmq/mnesia.
    quiet: true

# A volume that is not mounted looks the same. And an empty node that the others still count closes their connections.
- when: found.data == [] and not is_new
  vars:
    running: "{{ all_found | selectattr('node_runs') | map(attribute='name') }}"
  block:
    - name: Ask the cluster about an empty node
      ansible.builtin.command: rabbitmqctl cluster_status --formatter json
      delegate_to: "{{ running[0] | default(inventory_hostname) }}"
      when: running != []
      register: cluster
      changed_when: false
    - name: Refuse to start an empty node that the cluster counts
      ansible.builtin.assert:
        that: running != [] and node not in (cluster.stdout | from_json).disk_nodes
        fail_msg: >-
          /var/lib/rabbitmq has no data. Mount its volume. If the data are lost, run
          `rabbitmqctl forget_cluster_node {{ node }}` on a node that runs.
        quiet: true
