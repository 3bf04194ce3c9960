# The file comes after the stop: a running server writes its old values back when its role changes.
- name: Stop the server
  ansible.builtin.systemd: { name: "{{ unit }}", state: stopped }

- name: Install its file, with the current roles
  ansible.builtin.shell: runuser -u {{ owner }} /etc/cachewright-scripts/keep-roles.sh {{ path }}.next {{ path }} && cp -p {{ path }}.next {{ path }}.last
  changed_when: true

- name: Start the server
  ansible.builtin.systemd: { name: "{{ unit }}", state: started, enabled: true }
