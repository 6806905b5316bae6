// Logs in to a host and becomes root there.

import { codeOf, messageOf } from "../../lib/index.ts";
import { askHidden } from "../session/ask-hidden.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import type { SshShell } from "./ssh-shell.ts";

const identifyScript = `id -u
command -v sudo || echo none
echo "$SSH_CONNECTION"`;

/** Returns the host's own address of the SSH connection, which sudo hides from later scripts. */
export async function logInAsRoot(
  session: Session,
  shell: SshShell,
  password: string | undefined,
): Promise<string | undefined> {
  const output = await shell.run(identifyScript).catch((cause: unknown) => {
    if (codeOf(cause) === "usage") throw cause;
    const remedy = "Check that `ssh` logs in to this host and knows its key.";
    throw new CliError("unreachable", `${messageOf(cause)}\n${remedy}`, { cause });
  });
  const [userId, sudo, connection = ""] = output.split("\n");
  const [_clientAddress, _clientPort, serverAddress] = connection.split(" ");
  if (userId === "0") return serverAddress;
  if (sudo === "none")
    throw new CliError(
      "forbidden",
      "The user is not root, and sudo is not installed. Log in as root.",
    );
  try {
    await shell.useSudo().catch(async (error: unknown) => {
      if (password !== undefined) return await shell.useSudo(password);
      if (session.ask === undefined) throw error;
      const prompt = `Password for sudo on ${shell.target.url}: `;
      await shell.useSudo(await askHidden(session, prompt, "Nothing was changed."));
    });
  } catch (cause) {
    if (codeOf(cause) !== "failed") throw cause;
    const remedy =
      "Log in as root, or give a sudo user's password on a terminal or with --sudo-password-file.";
    throw new CliError("forbidden", `${messageOf(cause)}\n${remedy}`, { cause });
  }
  return serverAddress;
}
