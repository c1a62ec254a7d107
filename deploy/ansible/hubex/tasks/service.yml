- name: Ask whether it runs with its present files, {{ unit }}
  ansible.builtin.script: state.sh {{ unit }} {{ reads | map('quote') | join(' ') }}
  register: service
  changed_when: false

- name: Run {{ unit }}
  ansible.builtin.systemd_service:
    name: "{{ unit }}"
    enabled: true
    state: "{{ 'started' if service.stdout | trim == 'current' else 'restarted' }}"
  throttle: 1
