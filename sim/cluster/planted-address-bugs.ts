const allocator = "model/state/fsm/apply-addresses.ts";
const discovery = "proxy/discovery/plan-discovery.ts";

/** Planted bugs in the allocation and routing of service addresses. */
export const addressBugs = [
  {
    name: "allocates addresses in use after the range wraps",
    seeds: 60,
    file: allocator,
    find: "this.isTaken(address) ||",
    replace: "",
  },
  {
    name: "allocates resolver addresses after the range wraps",
    seeds: 40,
    file: allocator,
    find: "? address + 1 : reservedAddresses;",
    replace: "? address + 1 : 0;",
  },
  {
    name: "reuses an address as soon as it is free",
    seeds: 60,
    file: allocator,
    find: "this.next = table.next;",
    replace: "this.next = reservedAddresses;",
  },
  {
    name: "releases the address of a scaled-down slot",
    seeds: 60,
    file: allocator,
    find: "/^\\d+$/.test(slot)",
    replace: "false",
  },
  {
    name: "releases a global service's address on a node that briefly has no task",
    seeds: 400,
    file: allocator,
    find: "state.nodes.has(nodeId(slot))",
    replace: "false",
  },
  {
    name: "changes the address of a running job",
    seeds: 60,
    file: allocator,
    find: "?? previous[slot] ??",
    replace: "??",
  },
  {
    name: "keeps the addresses of finished jobs",
    seeds: 60,
    file: allocator,
    find: "!isJobMode(spec.mode) &&",
    replace: "",
  },
  {
    name: "frees the addresses of a removed service whose tasks still run",
    seeds: 20,
    file: allocator,
    find: "tasksOf(state, key).length === 0",
    replace: "true",
  },
  {
    name: "changes the address of a service recreated before its last task exits",
    seeds: 200,
    file: allocator,
    find: "known?.own ?? allocator.allocate();",
    replace: "(known?.left ? undefined : known?.own) ?? allocator.allocate();",
  },
  {
    name: "omits the next address from a snapshot",
    seeds: 60,
    file: "model/state/fsm/snapshot.ts",
    find: "{ ...state.addresses, services:",
    replace: "{ ...state.addresses, next: 256, services:",
  },
  {
    name: "routes an address to a task on a failed node",
    seeds: 300,
    file: discovery,
    find: "availabilityOf(observations.members.get(task.nodeId));",
    replace: '"alive";',
  },
] as const;
