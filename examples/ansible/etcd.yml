- name: One step of etcdplan
  hosts: all
  become: true
  gather_facts: false
  vars:
    step: "{{ lookup('ansible.builtin.env', 'ETCDPLAN_ACTION') }}"
    expected_data: "{{ lookup('ansible.builtin.env', 'ETCDPLAN_DATA') }}"
    data_dir: "{{ lookup('ansible.builtin.env', 'ETCDPLAN_DATA_DIR') }}"
    aside_dir: "{{ lookup('ansible.builtin.env', 'ETCDPLAN_ASIDE_DIR') }}"
  tasks:
    - name: Require host.dataDir
      ansible.builtin.assert: { that: data_dir is match('/.+'), quiet: true }

    - name: Start or restart
      when: step in ['start', 'restart']
      block:
        - name: Look for data
          ansible.builtin.stat: { path: "{{ data_dir }}/member" }
          register: data
        - name: A member that has lost its data has forgotten its votes
          ansible.builtin.assert: { that: data.stat.exists or expected_data == 'empty', quiet: true }
        - name: Write the settings
          ansible.builtin.template: { src: etcd.env.j2, dest: /etc/etcd.env, mode: "0640", backup: true }
        # etcdplan itself waits until the member is healthy.
        - name: Run etcd
          ansible.builtin.systemd:
            name: etcd
            enabled: true
            state: "{{ 'restarted' if step == 'restart' else 'started' }}"
            no_block: true

    - name: Stop etcd, also for the next boot
      when: step in ['stop', 'wipe', 'putAside']
      ansible.builtin.systemd: { name: etcd, enabled: false, state: stopped }

    - name: Delete the data
      when: step == 'wipe'
      ansible.builtin.file: { path: "{{ data_dir }}/member", state: absent }

    # Only `member` is moved, because the data directory may be a mount point. `mv -T` never merges two directories.
    - name: Keep the data under another name
      when: step == 'putAside'
      block:
        - name: Create the directory for the old data
          ansible.builtin.file: { path: "{{ aside_dir }}", state: directory, mode: "0700" }
        - name: Move the data
          ansible.builtin.command:
            argv: [mv, -T, "{{ data_dir }}/member", "{{ aside_dir }}/member"]
            removes: "{{ data_dir }}/member"
