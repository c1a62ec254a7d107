# The first backup, and the first one with new settings, show at once whether the repository can be written.
- name: Make a backup, unless one has succeeded with these settings
  ansible.builtin.shell: |
    [ -z "$(find /etc/hubex/last-backup -newer /etc/default/hubex-backup -mmin -120)" ] || exit 0
    systemctl start hubex-backup && exec echo made
    {% if inventory_hostname == machines[0] and (is_new or found.has_router) %}
    # The first set-up, which may make the repository. A machine that replaces another knows too little for that.
    systemd-run --wait --pipe --collect --quiet --uid hubex-admin --property EnvironmentFile=/etc/default/hubex-backup \
        --property PrivateTmp=yes --setenv RESTIC_CACHE_DIR=/tmp/restic sh /usr/local/share/hubex/backup.sh >&2 &&
        systemctl reset-failed hubex-backup && exec echo made
    {% endif %}
    journalctl -u hubex-backup -o cat -n 20
    exit 1
  register: backup
  changed_when: backup.stdout != ''
  throttle: 1
  when: has_backup

- name: Set the timer of the backup
  ansible.builtin.systemd_service:
    name: "{{ item }}"
    enabled: "{{ has_backup }}"
    state: "{{ 'started' if has_backup else 'stopped' }}"
  loop: [hubex-backup.timer, hubex-backup.path]

- name: Let the backup watch the files that its unit names now
  ansible.builtin.shell: >-
    since=$(systemctl show --timestamp=us+utc --value --property InactiveExitTimestamp hubex-backup.path);
    [ -z "$(find /etc/systemd/system/hubex-backup.path -newerct "${since:-@0}")" ] || { systemctl restart hubex-backup.path && echo restarted; }
  register: watching
  changed_when: watching.stdout != ''
  when: has_backup

- name: Forget a backup that is not wanted
  ansible.builtin.file: {path: "{{ item }}", state: absent}
  loop: [/etc/hubex/last-backup, /etc/default/hubex-backup]
  when: not has_backup
