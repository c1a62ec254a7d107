- name: Copy the scripts of the backup
  ansible.builtin.copy: {src: "{{ item }}", dest: /usr/local/share/hubex/, mode: "0644", directory_mode: "0755"}
  loop: [backup.sh, restore.sh]

- name: Name the backup's repository
  ansible.builtin.copy:
    content: |
      {{ heading }}
      {% for name, value in backup_environment.items() %}
      {{ name }}={{ value | quote }}
      {% endfor %}
    dest: /etc/default/hubex-backup
    mode: "0600"
  diff: false
  no_log: true

# The other machines cannot give back a pilot's authority, and on a new site there are none.
- when: inventory_hostname == restored_machine
  block:
    - name: Restore what no machine has
      ansible.builtin.command: >-
        systemd-run --wait --pipe --collect --quiet --uid hubex-admin --property EnvironmentFile=/etc/default/hubex-backup
        --property PrivateTmp=yes --setenv RESTIC_CACHE_DIR=/tmp/restic sh /usr/local/share/hubex/restore.sh
      register: restored
      changed_when: restored.stdout != ''

    # The last lines repeat this, but a run may stop before them, and the next one restores nothing.
    - name: Say when the backup was made
      ansible.builtin.debug: {msg: "{{ restored.stdout }}"}
      when: restored is changed

    - name: Look for a restored authority
      ansible.builtin.stat: {path: /etc/hubex/tls/books.json, get_checksum: false}
      register: books

    - name: Note what was restored
      ansible.builtin.set_fact:
        found: "{{ found | combine({'has_secrets': true, 'has_authority': books.stat.exists}) }}"
      when: restored is changed
