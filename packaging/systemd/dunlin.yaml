# Settings of this node. "dunlin serve --help" lists them all.
# After a change, run: systemctl restart dunlin

data: /var/lib/dunlin

# These addresses make a cluster of one, which only this machine can reach.
http: 127.0.0.1:8000
rpc: 127.0.0.1:8100
gossip: 127.0.0.1:8200

# These keep web pages from reaching the node by DNS rebinding. If clients or a proxy use a public name over plain HTTP,
# add it: private,db.example.com
loopback-hosts: on
trusted-hosts: private

# A node that has started alone can grow into a cluster, and keeps its name and its data: see "From one node to three" in the manual.
# To found a new cluster of several machines, delete rpc and gossip above, and set the following before their first start.
# "dunlin cert" makes the files. The user dunlin must be able to read them.
#
# name: n1
# seeds: n1@10.0.0.1:8200,n2@10.0.0.2:8200,n3@10.0.0.3:8200
# access: required
# secret-file: /etc/dunlin/secret
# https: :8443
# tls-cert: /etc/dunlin/node.crt
# tls-key: /etc/dunlin/node.key
