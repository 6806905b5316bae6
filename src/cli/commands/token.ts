import type { CreatedToken, TokenView } from "../../api/index.ts";
import { counted } from "../../kernel/index.ts";
import { CliError } from "../cli-error.ts";
import { parseDurationMs } from "../duration.ts";
import { type Session, show } from "../session.ts";
import { remaining, table } from "../table.ts";

/** As the API has them. */
const minTtlMs = 1_000;
const maxTtlMs = 365 * 86_400_000;

/**
 * `skein token create [--role node|admin] [--ttl 24h] [--uses N|any]`. A script gets the token
 * alone, for any number of machines; a person also the command for the next one, and a token that
 * is good for that one.
 */
export async function createToken(
  session: Session,
  options: { readonly role: string; readonly ttl: string; readonly uses?: string },
  isTerminal = process.stdout.isTTY === true && process.stderr.isTTY === true,
): Promise<void> {
  const { role } = options;
  if (role !== "node" && role !== "admin") {
    throw new CliError("usage", `"${role}" is no role. Roles are: node, admin`);
  }
  const isForPerson = isTerminal && session.output !== "json";
  const uses = usesOf(options.uses ?? (role === "node" && isForPerson ? "1" : "any"));
  if (role === "admin" && uses !== undefined) {
    const message =
      "--uses counts machines that join. A token for clients is good until it ends: give it a short --ttl";
    throw new CliError("usage", message);
  }
  const ttlMs = ttlOf(options.ttl);
  const created = await session.client.call("createToken", {
    body: { role, ttlMs, ...(uses === undefined ? {} : { uses }) },
    signal: session.signal,
  });
  show(session, created, tokenText);
  // What a script writes on stderr is kept in its log.
  if (created.joinCommand === "" || !isForPerson) return;
  const machines = uses === undefined ? "any number of machines" : counted(uses, "machine");
  session.note(`join another machine with (good for ${machines}):\n  ${created.joinCommand}\n`);
  const flags = `--join ${created.joinCommand.split(" ").at(-1)} --token ${created.token}`;
  session.note(`or, to run it as a service, add to its install command:\n  ${flags}\n`);
}

export function ttlOf(text: string): number {
  const ttlMs = parseDurationMs(text);
  if (ttlMs >= minTtlMs && ttlMs <= maxTtlMs) return ttlMs;
  throw new CliError("usage", `--ttl takes a duration from 1s to 365d, not "${text}"`);
}

/** Undefined where it may admit any number. */
function usesOf(text: string): number | undefined {
  if (text === "any") return undefined;
  const uses = Number(text);
  if (Number.isInteger(uses) && uses >= 1) return uses;
  throw new CliError("usage", `--uses takes a whole number from 1, or any, not "${text}"`);
}

/** `skein token ls`: never the secrets, which nobody keeps. */
export async function listTokens(session: Session): Promise<void> {
  const tokens = await session.client.call("listTokens", { signal: session.signal });
  show(session, tokens, (views) => tokenTable(views, session.now()));
}

function tokenTable(tokens: readonly TokenView[], nowMs: number): string {
  return table(
    ["ID", "ROLE", "STATUS", "EXPIRES IN", "USES LEFT"],
    tokens.map(({ id, role, status, expiresAt, usesLeft }) => [
      id,
      role,
      status.replace("_", " "),
      status === "expired" ? "-" : remaining(expiresAt, nowMs),
      usesLeft === null ? "any" : String(usesLeft),
    ]),
  );
}

/** `skein token revoke ID …` */
export async function revokeTokens(session: Session, ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    if (!/^[\w-]{1,64}$/.test(id)) {
      // Not repeated in the message: it may be the secret token itself.
      throw new CliError("usage", "Name a token by its id, as listed by: skein token ls");
    }
    await session.client.call("revokeToken", { params: { id }, signal: session.signal });
    session.print(
      session.output === "json" ? `${JSON.stringify({ revoked: id })}\n` : `revoked ${id}\n`,
    );
  }
}

/** The token alone on stdout, so that a script can take it. */
function tokenText({ token }: CreatedToken): string {
  return `${token}\n`;
}
