/**
 * What an orchestrator for small teams has to do, row by row. A test that shows a row to hold
 * names it in brackets at the beginning of its own name.
 */
export const rows: readonly (readonly [group: string, rows: Readonly<Record<string, string>>])[] = [
  [
    "Many machines as one",
    {
      A1: "Every machine lists all machines, and the containers of all",
      A2: "One command, and containers run on several machines",
      A3: "A machine joins with an address and a token, and gets work within ten seconds",
      A4: "A machine is drained and removed without a failed request",
      A5: "A lost machine is routed around, and its replicas run elsewhere within 30 s",
      A6: "A daemon that stops leaves its containers running, and adopts them again",
      A7: "What was acknowledged survives the death of all daemons at once",
      A9: "The same on one machine and on a hundred",
      A11: "What each machine has, what is reserved of it, and what is used",
      A12: "From two bare machines to a page over HTTPS in four commands",
    },
  ],
  [
    "Desired state",
    {
      B1: "The same file a second time changes nothing",
      B2: "Containers that vanish are noticed by event and replaced",
      B3: "The count is right after each of many random kills",
      B4: "Scaling up adds exactly what is missing",
      B5: "Scaling down stops the unhealthy, then the newest, from the fullest node first",
      B6: "A failed container is restarted with back-off, then placed elsewhere; all of it visible",
      B7: "What runs where, with which image and ports, is known and true",
      B8: "What was exported makes an equivalent service",
      B9: "Removal by file, by name and by namespace, of that and nothing else",
      B10: "The same app several times under other names and values",
    },
  ],
  [
    "Scheduling",
    {
      C1: "Placed where resources suffice",
      C2: "The most suitable node, load balanced, replicas of a service spread first",
      C3: "Packing on request",
      C4: "What does not fit waits with a reason for each node, and starts when room appears",
      C5: "Different apps share a machine, each within its limits",
      C6: "The image's platform is respected",
    },
  ],
  [
    "Kinds of work",
    {
      D1: "Pods: containers as one unit",
      D2: "Phases: Pending, Running, Succeeded, Failed, Unknown",
      D4: "Services that are rolled out",
      D5: "Global services: one per node, also on nodes that join later",
      D6: "Jobs that run to completion, with retries",
      D7: "Schedules: exactly once at each due time",
      D8: "One-off runs, and commands in containers",
      D10: "Databases, services and monitoring together from one file",
    },
  ],
  [
    "Updates",
    {
      E1: "One at a time until all are replaced",
      E2: "No failed request during an update",
      E3: "Never fewer than the number asked for (or one fewer, when stopping first)",
      E4: "What changes the container rolls, nothing else restarts anything",
      E5: "Containers are replaced, never changed; the way back stays open",
      E6: "Blue-green: traffic moves in one step, and back in one",
      E7: "A bad version stops at its first batch and goes back by itself",
    },
  ],
  [
    "Services find each other",
    {
      F1: "A published port leads to the container's",
      F2: "A port of the host that is taken sends a replica elsewhere, or is named with its holders",
      F3: "Each replica can have a free port of its own",
      F4: "A port that changes is followed",
      F5: "A firewall leaves open exactly the published ports and the one port",
      F6: "300 requests give each of three replicas 100, give or take 15",
      F7: "A container finds another service by name, on any node",
      F8: "Short and full names resolve; dead replicas are gone from them within 3 s",
      F9: "A service keeps its address when all its replicas are replaced",
      F10: "A published port answers on every node, also on those without a replica",
      F11: "A name of the cluster for something outside",
      F12: "A hook tells load balancers outside of the ports and the machines' addresses",
      F13: "Host names and paths lead to services, on any node",
      F14: "Containers talk across machines, where that is allowed",
      F15: "What they say is not readable between machines",
      F16: "The URL of an application is shown",
    },
  ],
  [
    "Health",
    {
      G1: "Checks by command, HTTP and TCP, also for images without a shell",
      G2: "A failing check takes out of routing, then restarts",
      G3: "Unhealthy, Restarted and Healthy are events, with the last probe's output",
      G4: "Nothing that is not ready gets traffic",
      G5: "Checks can be made cheap; too frequent ones are warned of",
    },
  ],
  [
    "Limits",
    {
      H1: "Reservations decide where a task fits",
      H2: "The kernel holds a container to its limits",
      H3: "Over its CPU limit a task is slowed down, and that is shown",
      H4: "A kill for memory is an event that names the limit",
    },
  ],
  [
    "Scaling by itself",
    {
      I1: "Replicas follow the use of CPU within stated windows, without flapping",
      I2: "And the requests that the proxies count, to zero and back",
    },
  ],
  [
    "Settings, secrets and data",
    {
      J1: "Settings reach a program as variables",
      J2: "And as files that it cannot change",
      J3: "Services share a config or secret, which stays while one uses it",
      J4: "A secret is sealed on disk, in memory in the container, and shown nowhere",
      J5: "One command changes a value and rolls its users",
      J6: "One file takes other values in each environment",
      J7: "What is promoted is the very image that was tried",
      K1: "A volume keeps its data through updates and restarts",
      K2: "A task runs where its data is, or says why it waits",
    },
  ],
  [
    "Applications and people",
    {
      M3: "A shell in a container from any machine, with resize, Ctrl-C and its exit code",
      M4: "The logs of all replicas in one stream, through their replacement",
      M5: "Specification, state, recent events and reasons on one screen",
      M7: "A live terminal view with the keys of k9s; k9s itself does not work with Skein",
      M9: "What is built reaches the machines without a registry",
      M10: "Image, manifest, one command, done",
      M12: "Projects run as they were written for Compose or Swarm",
      O5: "Applications are kept apart: safe by default, stricter or looser on request",
    },
  ],
  [
    "Figures",
    {
      N1: "Use of containers and machines, by `top` and for Prometheus",
      N4: "Rate, errors and latency of each route; ids of traces are passed on",
    },
  ],
  [
    "Namespaces",
    {
      L1: "Names are unique within a namespace",
      L2: "Removing a namespace removes all that is in it",
      L3: "Namespaces are kept apart, and each may have a quota",
      L4: "Creating what is there already is no error",
    },
  ],
];
