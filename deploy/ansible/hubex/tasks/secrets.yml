- name: Refuse to make new secrets for an old broker
  ansible.builtin.assert:
    that: with_secrets != [] or found.data == []
    fail_msg: This broker has data, and neither a machine nor a backup has /etc/hubex/admin.password. Restore /etc/hubex.
    quiet: true

- name: Require the pilot's authority
  ansible.builtin.assert:
    that: has_authority or not is_whole_run
    fail_msg: >-
      Neither a machine nor a backup has the private authority in /etc/hubex/tls. Restore that folder on one machine, or
      set hubex_certificates.
    quiet: true
  when: is_pilot

- name: Read the node's revocation lists
  ansible.builtin.command:
    argv: [python3, -Ic, "{{ print_files }}", "etc/rabbitmq/tls/crl/*.r[0-9]*"]
    chdir: /
  register: node_lists
  changed_when: false
  when: is_pilot

- name: Give the administrator what root has put there
  ansible.builtin.command: >-
    find /etc/hubex ! ( -user hubex-admin ( -group hubex -o -group hubex-router ) ) -exec chown -ch hubex-admin:hubex {} +
  register: given
  changed_when: given.stdout != ''

- when: inventory_hostname == keeper
  become_user: hubex-admin
  block:
    - name: Make the secrets that are missing
      ansible.builtin.shell:
        cmd: |
          set -e
          umask 077
          pki=$(echo {{ release }}/lib/*/site-packages/deploy/pki)
          make() { file=$1 && shift && if [ ! -s $file ]; then "$@" >.new; mv .new $file; echo $file; fi; }
          {% if is_pilot and not found.has_secrets %}
          rm -rf .pilot
          PATH={{ release }}/bin:$PATH sh $pki/pilot.sh .pilot {{ hubex_name | quote }}
          [ -e tls ] || { cat .pilot/audit.log >>audit.log; mv .pilot/tls .; }
          rm -r .pilot
          {% endif %}
          make cluster.pem sh $pki/cluster.sh
          for name in erlang.cookie monitor.password watch.token admin.password; do make $name openssl rand -hex 24; done
        chdir: /etc/hubex
      register: made
      changed_when: made.stdout != ''

    - name: Refuse a secret that its readers would not agree on, or with which no node starts
      ansible.builtin.command:
        cmd: "{{ release }}/bin/python -I -m deploy.pki.secret_check erlang.cookie admin.password monitor.password watch.token"
        chdir: /etc/hubex
      changed_when: false

    # A restored authority may be older than the nodes, and its lists would let revoked certificates in again.
    - name: Let the authority learn every revocation that a node knows
      ansible.builtin.shell:
        cmd: |
          set -e
          lists=$(mktemp -d)
          trap 'rm -r $lists' EXIT
          (cd $lists && csplit --quiet --elide-empty-files --prefix list.r - '/BEGIN X509 CRL/' '{*}')
          HUBEX_DIRECTORY__FILE=/etc/hubex/clients.toml HUBEX_OPERATOR=playbook \
              {{ release }}/bin/hubex pki renew --lists --learn-from $lists --folder tls --config /dev/null
        stdin: "{{ all_lists | join }}"
        chdir: /etc/hubex
      vars:
        of_nodes: "{{ ansible_play_hosts_all | map('extract', hostvars, ['node_lists', 'stdout']) | map('from_json') }}"
        all_lists: "{{ of_nodes | map('dict2items') | flatten | map(attribute='value') | unique }}"
      register: learned
      changed_when: not learned.stdout.startswith('0 ')
      when: has_authority and all_lists != []

    - name: Read the secrets
      ansible.builtin.command:
        argv: "{{ ['python3', '-Ic', print_files] + of_all + (of_pilot if is_pilot else []) }}"
        chdir: /etc/hubex
      vars:
        of_all: [cluster.pem, erlang.cookie, admin.password, monitor.password, watch.token]
        # A later file replaces an earlier one of the same name. Only the authority's machine has the last three.
        of_pilot: [tls/ca.pem, tls/broker.pem, tls/hubex-*.pem, tls/servers/broker.pem, tls/clients/hubex-*.pem, tls/crl/*.r*]
      register: kept
      changed_when: false
      no_log: true

- name: Note the secrets
  ansible.builtin.set_fact: {secrets: "{{ hostvars[keeper].kept.stdout | from_json }}"}
  no_log: true

- name: Add the keeper's revocation lists, while the authority is away
  ansible.builtin.set_fact: {secrets: "{{ secrets | combine(hostvars[keeper].node_lists.stdout | from_json) }}"}
  no_log: true
  when: is_pilot and not has_authority

- name: Add the site's certificates
  ansible.builtin.set_fact:
    secrets: "{{ secrets | combine({item: lookup('file', hubex_certificates ~ '/' ~ item, rstrip=false)}) }}"
  loop: "{{ [] if is_pilot else certificates }}"
  no_log: true
