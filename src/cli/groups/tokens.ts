import type { Command } from "commander";
import { client } from "../client-command.ts";
import { texts } from "./arguments.ts";

const load = {
  token: () => import("../commands/token.ts"),
};

export function addTokens(program: Command): void {
  const token = program.command("token").description("who may join or use the API").exitOverride();
  client(
    token
      .command("create")
      .description("make a token that admits a machine, or a client")
      .option("--role <ROLE>", "node: joins machines; admin: uses the API from elsewhere", "node")
      .option("--ttl <DURATION>", "how long it is valid", "24h")
      .option("--uses <N>", "how many machines it may admit, or any (default: 1 on a terminal)"),
    async (session, _, options) => (await load.token()).createToken(session, options),
  );
  client(token.command("ls").description("list the tokens, not their secrets"), async (session) =>
    (await load.token()).listTokens(session),
  );
  client(
    token
      .command("revoke")
      .description("make tokens worthless at once; who has joined with them stays")
      .argument("<ID...>"),
    async (session, [ids]) => (await load.token()).revokeTokens(session, texts(ids)),
  );
}
