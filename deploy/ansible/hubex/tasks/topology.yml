# The directory in force is applied from an export, because clients.toml may hold edits that nobody wants applied yet.
#
# Routers of release 2.0 cannot read the clients' own dispatch queues. So a plan that moves the clients there waits
# until `may_move_clients` is true (docs/delivery.md#upgrade-from-20).
- name: Make queues, users and rights fit the release
  become_user: hubex-admin
  environment: {HUBEX_OPERATOR: "{{ lookup('env', 'USER') or 'playbook' }}"}
  ansible.builtin.shell:
    cmd: |
      set -e
      umask 027
      hubex topology export >playbook.toml
      export HUBEX_DIRECTORY__FILE=$PWD/playbook.toml
      {% if not may_move_clients %}
      plan=$(hubex topology plan)
      case $plan in *"exchange hub.upgrade"*) exit 0 ;; esac
      {% endif %}
      hubex topology apply
      if [ -e clients.toml ]; then rm playbook.toml; else mv playbook.toml clients.toml; fi
    chdir: /etc/hubex
  throttle: 1
  retries: 3
  register: applied
  changed_when: applied.stdout_lines | reject('eq', 'nothing to change') | list != []
