# verdict: accepted
services:
  app:
    image: example/app:1
    cgroup: private
    cgroup_parent: m-executor-abcd
