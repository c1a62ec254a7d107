# Included once for the even ports and once for the odd ones: files/check_network.py says why.
- name: Listen on the ports between the machines
  ansible.builtin.script:
    cmd: check_network.py listen {{ hubex_address }} {{ peers | length }} {{ parity }} {{ ports_between_machines | join(' ') }}
    executable: python3
  register: listening
  changed_when: false

- name: Require that the other machines can be reached on them, and that the clocks agree
  ansible.builtin.script:
    cmd: check_network.py probe {{ item }} {{ hostvars[item].hubex_address }} {{ hostvars[item].listening.stdout | trim | quote }}
    executable: python3
  loop: "{{ peers }}"
  changed_when: false
