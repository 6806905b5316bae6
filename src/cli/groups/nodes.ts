import type { Command } from "commander";
import { client } from "../client-command.ts";
import { texts, yes } from "./arguments.ts";

const load = {
  change: () => import("../commands/deploy/change.ts"),
  node: () => import("../commands/cluster/node.ts"),
  see: () => import("../commands/observe/see.ts"),
};

export function addNodes(program: Command): void {
  const node = program.command("node").description("machines of the cluster").exitOverride();
  client(node.command("ls").description("list the machines"), async (session) =>
    (await load.see()).listNodes(session),
  );
  client(
    node
      .command("rm")
      .description("remove machines for good; they return only by joining with a token")
      .argument("<NODE...>")
      .option("--force", "also one that is gone, or still has tasks: they start elsewhere")
      .option(...yes),
    async (session, [names], options) =>
      (await load.change()).removeNodes(session, texts(names), options),
  );
  client(
    node.command("inspect").description("show all that is known of a machine").argument("<NODE>"),
    async (session, [name]) => (await load.node()).inspectNode(session, String(name)),
  );
  client(
    node
      .command("label")
      .description("give a machine labels for placement, or take them away")
      .argument("<NODE>")
      .argument("<NAME=VALUE|NAME-...>"),
    async (session, [name, changes]) =>
      (await load.node()).labelNode(session, String(name), texts(changes)),
  );
  client(
    node
      .command("drain")
      .description("move everything off a machine and give it no work")
      .argument("<NODE>")
      .option("--wait <DURATION>", "give up waiting after this long; the drain goes on")
      .option("-d, --detach", "return when it is agreed"),
    async (session, [name], options) =>
      (await load.node()).drainNode(session, String(name), options),
  );
  client(
    node.command("resume").description("give a drained machine work again").argument("<NODE>"),
    async (session, [name]) => (await load.node()).resumeNode(session, String(name)),
  );
}
