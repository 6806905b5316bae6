import type { Command } from "commander";
import { clientAction } from "../command-action.ts";
import { stringList, yesFlag } from "./arguments.ts";

const load = {
  lifecycle: () => import("../commands/deploy/lifecycle.ts"),
  node: () => import("../commands/cluster/node.ts"),
  list: () => import("../commands/observe/list.ts"),
};

/** Declares `skein node` and its subcommands. */
export function addNodeCommands(program: Command): void {
  const node = program
    .command("node")
    .description("manage the nodes of the cluster")
    .exitOverride();
  clientAction(node.command("ls").description("list nodes"), async (session) =>
    (await load.list()).listNodes(session),
  );
  clientAction(
    node
      .command("rm")
      .description("remove nodes permanently; they can return only by joining with a token")
      .argument("<NODE...>")
      .option("--force", "even if it is unreachable or has tasks, which start elsewhere")
      .option(...yesFlag),
    async (session, [names], options) =>
      (await load.lifecycle()).removeNodes(session, stringList(names), options),
  );
  clientAction(
    node.command("inspect").description("show the details of a node").argument("<NODE>"),
    async (session, [name]) => (await load.node()).inspectNode(session, String(name)),
  );
  clientAction(
    node
      .command("label")
      .description("add or remove a node's placement labels")
      .argument("<NODE>")
      .argument("<NAME=VALUE|NAME-...>"),
    async (session, [name, changes]) =>
      (await load.node()).labelNode(session, String(name), stringList(changes)),
  );
  clientAction(
    node
      .command("drain")
      .description("move all tasks off a node and schedule no new ones on it")
      .argument("<NODE>")
      .option("--wait <DURATION>", "stop waiting after this long; the drain continues")
      .option("-d, --detach", "return when it is committed"),
    async (session, [name], options) =>
      (await load.node()).drainNode(session, String(name), options),
  );
  clientAction(
    node.command("resume").description("schedule tasks on a drained node again").argument("<NODE>"),
    async (session, [name]) => (await load.node()).resumeNode(session, String(name)),
  );
  clientAction(
    node
      .command("cordon")
      .description("schedule no new tasks on a node, and keep its current ones")
      .argument("<NODE>"),
    async (session, [name]) => (await load.node()).cordonNode(session, String(name)),
  );
  clientAction(
    node
      .command("uncordon")
      .description("schedule tasks on a cordoned or drained node again")
      .argument("<NODE>"),
    async (session, [name]) => (await load.node()).resumeNode(session, String(name)),
  );
}
