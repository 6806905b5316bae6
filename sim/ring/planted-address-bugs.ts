const book = "model/state/fsm/apply-addresses.ts";
const names = "proxy/discovery/plan-names.ts";

/** Mistakes in giving fixed addresses, and in what they lead to. */
export const addressBugs = [
  {
    name: "gives addresses that are taken when it has come round the range",
    seeds: 60,
    file: book,
    find: "if (this.#taken.has(address)) continue;",
    replace: "",
  },
  {
    name: "gives the addresses of resolvers when it has come round the range",
    seeds: 40,
    file: book,
    find: "? address + 1 : reservedAddresses;",
    replace: "? address + 1 : 0;",
  },
  {
    name: "gives an address again as soon as it is free",
    seeds: 60,
    file: book,
    find: "this.next = book.next;",
    replace: "this.next = reservedAddresses;",
  },
  {
    name: "takes the address from a slot that is scaled away",
    seeds: 60,
    file: book,
    find: "/^\\d+$/.test(place)",
    replace: "false",
  },
  {
    name: "takes the address from a node that runs nothing of a global service for a while",
    seeds: 400,
    file: book,
    find: "state.nodes.has(nodeId(place))",
    replace: "false",
  },
  {
    name: "changes the address of a job that is under way",
    seeds: 60,
    file: book,
    find: "?? had[place] ??",
    replace: "??",
  },
  {
    name: "keeps the addresses of jobs that are done",
    seeds: 60,
    file: book,
    find: "!isJobMode(spec.mode) &&",
    replace: "",
  },
  {
    name: "frees the addresses of a removed service whose tasks still run",
    seeds: 20,
    file: book,
    find: "|| !facts.tasks.has(key)) continue;",
    replace: "|| facts.tasks.size >= 0) continue;",
  },
  {
    name: "changes the address of a service that is back before its last task has ended",
    seeds: 200,
    file: book,
    find: "known?.own ?? supply.take();",
    replace: "(known?.left ? undefined : known?.own) ?? supply.take();",
  },
  {
    name: "gives addresses before all machines are upgraded",
    seeds: 60,
    file: book,
    find: "rulesOf(state) < namesRules",
    replace: "rulesOf(state) < namesRules - 1",
  },
  {
    name: "gives no addresses to the services that an upgrade finds",
    seeds: 40,
    file: book,
    find: "if (isSame && state.addresses !== undefined) return applied;",
    replace: "if (isSame) return applied;",
  },
  {
    name: "forgets in a snapshot which address is the next",
    seeds: 60,
    file: "model/state/fsm/snapshot.ts",
    find: "{ ...state.addresses, services:",
    replace: "{ ...state.addresses, next: 256, services:",
  },
  {
    name: "leads an address to a task on a machine that is gone",
    seeds: 300,
    file: names,
    find: "standingOf(observations.members.get(task.nodeId));",
    replace: '"alive";',
  },
] as const;
