import type { Command } from "commander";
import { client } from "../client-command.ts";
import { noQueue, yes } from "./arguments.ts";

const load = {
  namespace: () => import("../commands/cluster/namespace.ts"),
};

export function addNamespaces(program: Command): void {
  const namespace = program
    .command("ns")
    .description("namespaces, and what they may have")
    .exitOverride();
  client(
    namespace.command("ls").description("list them; with -n this one"),
    async (session, _, options) => (await load.namespace()).listNamespaces(session, options),
  );
  client(
    namespace
      .command("quota")
      .description("show or set how much a namespace may have; takes the place of what was set")
      .argument("<NAMESPACE>")
      .option("--cpus <N>", "CPUs that its tasks reserve together")
      .option("--memory <SIZE>", "memory that they reserve, such as 8g")
      .option("--tasks <N>", "how many tasks")
      .option("--services <N>", "how many services")
      .option("--none", "no limits any more"),
    async (session, [name], options) =>
      (await load.namespace()).namespaceQuota(session, String(name), options),
  );
  client(
    namespace
      .command("rm")
      .description("remove all that is in a namespace, on every machine; data of volumes stays")
      .argument("<NAMESPACE>")
      .option(...noQueue)
      .option(...yes),
    async (session, [name], options) =>
      (await load.namespace()).removeNamespace(session, String(name), options),
  );
}
