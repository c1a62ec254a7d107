- name: Make the site's folder
  ansible.builtin.file: {path: /etc/hubex, state: directory, owner: hubex-admin, group: hubex, mode: "0750"}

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

    - name: Read the secrets
      ansible.builtin.command:
        argv: "{{ ['python3', '-Ic', code] + of_all + (of_pilot if is_pilot else []) }}"
        chdir: /etc/hubex
      vars:
        of_all: [cluster.pem, erlang.cookie, admin.password, monitor.password, watch.token]
        of_pilot: [tls/ca.pem, tls/servers/broker.pem, tls/clients/hubex-*.pem, tls/crl/*.r*]
        # The broker would take a line's end for a part of its password.
        code: |
          import json, pathlib, sys
          texts = {file.name: file.read_text() for each in sys.argv[1:] for file in pathlib.Path().glob(each)}
          print(json.dumps({name: text if "-----" in text else text.strip() for name, text in texts.items()}))
      register: kept
      changed_when: false
      no_log: true

- name: Note the secrets
  ansible.builtin.set_fact: {secrets: "{{ hostvars[keeper].kept.stdout | from_json }}"}
  no_log: true

- name: Add the site's certificates
  ansible.builtin.set_fact:
    secrets: "{{ secrets | combine({item: lookup('file', hubex_certificates ~ '/' ~ item, rstrip=false)}) }}"
  loop: "{{ [] if is_pilot else certificates }}"
  no_log: true
