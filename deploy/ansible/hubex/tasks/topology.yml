# The directory in force is applied from an export, because clients.toml may hold edits that nobody wants applied yet.
- name: Make queues, users and rights fit the release
  become_user: hubex-admin
  environment: {HUBEX_OPERATOR: "{{ lookup('env', 'USER') or 'playbook' }}"}
  ansible.builtin.shell:
    cmd: |
      set -e
      umask 027
      hubex topology export >playbook.toml
      export HUBEX_DIRECTORY__FILE=$PWD/playbook.toml
      # Only a restore leaves this file.
      [ ! -e history-restored.jsonl ] || set -- --history history-restored.jsonl
      hubex topology apply "$@" 2>&1
      rm -f history-restored.jsonl
      if [ -e clients.toml ]; then rm playbook.toml; else mv playbook.toml clients.toml; fi
    chdir: /etc/hubex
  throttle: 1
  retries: 3
  register: applied
  changed_when: applied.stdout_lines | reject('eq', 'nothing to change') | list != []
