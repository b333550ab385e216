- hosts: localhost
  gather_facts: false
  module_defaults:
    group/community.general.consul: {token: "{{ token }}"}
  tasks:
    - name: policy
      community.general.consul_policy:
        name: cart
        rules: 'service "cart" { policy = "write" }'
        valid_datacenters: [dc1]
    - name: role
      community.general.consul_role: {name: cart, policies: [{name: cart}]}
    - name: token
      community.general.consul_token:
        accessor_id: 5c1f3a52-7d0e-4b8a-9c36-2e4f6a8b0d17
        roles: [{name: cart}]
    - name: service
      community.general.consul_agent_service: {name: cart, service_port: "{{ cart_port }}", tags: [v1]}
    - name: check
      community.general.consul_agent_check: {name: cart-alive, id: cart-alive, service_id: cart, ttl: 1h}
    - name: key
      community.general.consul_kv: {key: shop/sale, value: open}
    - name: session
      community.general.consul_session: {name: deploy, delay: 0}
      register: session
    - name: lock
      community.general.consul_kv:
        key: shop/lock
        value: "held for port {{ cart_port }}"
        state: acquire
        session: "{{ session.session_id }}"
    - name: unlock
      community.general.consul_session: {id: "{{ session.session_id }}", state: absent}
