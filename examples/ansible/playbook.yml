# Installs the plain files of cachewright.toml for Debian's own unit. The inventory names each host as the spec does.
#
#   export CACHE_PASSWORD=...
#   cachewright render -o out
#   ansible-playbook -i 10.0.1.21,10.0.2.21 playbook.yml
#   cachewright drift
#
# This restarts a server whose file changes. For servers with replicas, read `cachewright explain files` first.
- name: Install the caches
  hosts: all
  become: true
  serial: 1
  vars:
    # Fills the placeholders in the file. A value can also come from Ansible Vault.
    secrets:
      CACHE_PASSWORD: "{{ lookup('env', 'CACHE_PASSWORD') or undef('set CACHE_PASSWORD') }}"
  tasks:
    - name: Install Redis
      ansible.builtin.apt:
        name: redis-server

    - name: Install redis.conf, with its secrets
      ansible.builtin.template:
        src: out/cache/{{ inventory_hostname }}/redis.conf
        dest: /etc/redis/redis.conf
        owner: redis
        group: redis
        mode: "0640"
      diff: false
      notify: Restart Redis

  handlers:
    - name: Restart Redis
      ansible.builtin.service:
        name: redis-server
        state: restarted
