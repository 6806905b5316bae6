// A person's workstation, on which `skein login` runs in this process.

import { join } from "node:path";
import type { Test } from "tap";
import { login } from "../../../src/cli/commands/cluster/login.ts";
import { connect, selectContext } from "../../../src/cli/session/connection.ts";
import { changeContexts } from "../../../src/cli/session/contexts/context-file.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { assert } from "../../../src/lib/index.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { signal, type startNode } from "../../features/oidc/harness.ts";
import { approveSignIn } from "../../features/oidc/provider.ts";

export function createWorkstation(t: Test, node: Awaited<ReturnType<typeof startNode>>) {
  const file = join(shortDirectory(t), "contexts.json");
  // This browser does nothing, and `person` visits the printed URL instead.
  const environment: NodeJS.ProcessEnv = { SKEIN_CONFIG: file, BROWSER: "/bin/true" };
  const printed: string[] = [];
  const notes: string[] = [];
  const person = { onPrompt: (prompt: string): Promise<unknown> => approveSignIn(prompt, "ann") };
  const note = (text: string) => {
    notes.push(text);
    if (text.startsWith("To sign in")) person.onPrompt(text).catch((error) => t.threw(error));
  };
  const print = (text: string) => printed.push(text);
  const base = { environment, signal, output: "table", now: Date.now, note, print };
  const session = base as unknown as Session;
  /** Connects as a new command does. */
  const open = () => connect({}, environment, selectContext({}, environment));
  return {
    ...{ file, environment, session, printed, notes, person, open },
    signIn: (flags: Parameters<typeof login>[3] = {}, cancel: AbortSignal = signal) =>
      login({ ...session, signal: cancel }, "prod", [node.host], {
        fingerprint: node.fingerprint,
        ...flags,
      }),
    whoami: () => open().call("whoami", { signal }),
    /** Makes the saved token due for renewal, or expired. */
    age: (times: { renewAtMs: number; expiresAtMs?: number } = { renewAtMs: 0 }) =>
      changeContexts(environment, (saved) => {
        const { prod } = saved.contexts;
        assert(prod?.login !== undefined, "the person has signed in");
        return { ...saved, contexts: { prod: { ...prod, login: { ...prod.login, ...times } } } };
      }),
  };
}
