import type { Command } from "commander";
import { clientAction, clusterWideAction } from "../command-action.ts";
import { noQueueFlag, yesFlag } from "./arguments.ts";

const load = {
  limits: () => import("../commands/cluster/limits.ts"),
  namespace: () => import("../commands/cluster/namespace.ts"),
  owner: () => import("../commands/cluster/owner.ts"),
};

/** Declares `skein ns` and `skein owner`. */
export function addNamespaceCommands(program: Command): void {
  const namespace = program
    .command("ns")
    .description("manage namespaces and their quotas")
    .exitOverride();
  clientAction(
    namespace.command("ls").description("list namespaces; with -n only that one"),
    async (session, _, options) => (await load.namespace()).listNamespaces(session, options),
  );
  clientAction(
    namespace
      .command("quota")
      .description("show or replace the quota of a namespace")
      .argument("<NAMESPACE>")
      .option("--cpus <N>", "total CPUs that its tasks may reserve")
      .option("--memory <SIZE>", "total memory that they may reserve, such as 8g")
      .option("--tasks <N>", "maximum number of tasks")
      .option("--services <N>", "maximum number of services")
      .option("--none", "remove the quota")
      .option(...yesFlag),
    async (session, [name], options) =>
      (await load.namespace()).namespaceQuota(session, String(name), options),
  );
  clusterWideAction(
    namespace
      .command("limits")
      .description("show the size of the replicated state, or change its limits")
      .option("--namespace-size <SIZE>", "the limit for each namespace, such as 64m")
      .option("--cluster-size <SIZE>", "the limit for the whole cluster"),
    async (session, _, options) => (await load.limits()).showOrSetSizeLimits(session, options),
  );
  clientAction(
    namespace
      .command("rm")
      .description(
        "remove all services of a namespace, its quota and its Git sources; volume data is kept",
      )
      .argument("<NAMESPACE>")
      .option(...noQueueFlag)
      .option(...yesFlag),
    async (session, [name], options) =>
      (await load.namespace()).removeNamespace(session, String(name), options),
  );
  addOwners(program);
}

function addOwners(program: Command): void {
  const owner = program
    .command("owner")
    .description("manage which namespace owns a name or a port")
    .exitOverride();
  const kind = [
    "<KIND>",
    "volume, secret, config, network, image, port, host, dns or repository",
  ] as const;
  clientAction(
    owner.command("ls").description("list what namespaces own, even while they are down"),
    async (session) => (await load.owner()).listOwners(session),
  );
  clientAction(
    owner
      .command("set")
      .description("assign a resource to a namespace")
      .argument(...kind)
      .argument("<RESOURCE>")
      .argument("<NAMESPACE>"),
    async (session, args) => (await load.owner()).setOwner(session, args.map(String)),
  );
  clientAction(
    owner
      .command("reserve")
      .description("keep a port free for the hosts' own programs")
      .argument("<KIND>", "port")
      .argument("<RESOURCE>", "as 9100, 53/udp or 9000-9099"),
    async (session, args) => (await load.owner()).reservePort(session, args.map(String)),
  );
  clientAction(
    owner
      .command("release")
      .description("let other namespaces claim an unused resource")
      .argument(...kind)
      .argument("<RESOURCE>"),
    async (session, args) => (await load.owner()).releaseOwner(session, args.map(String)),
  );
}
