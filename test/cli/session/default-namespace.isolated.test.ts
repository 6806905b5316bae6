import t from "tap";
import { setPolicy } from "../../../src/cli/commands/cluster/policy.ts";
import { logIn } from "../../../src/cli/commands/images/registry.ts";
import { type GlobalOptions, makeSession } from "../../../src/cli/project/process-session.ts";
import type { NamedContext } from "../../../src/cli/session/contexts/select-context.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { matchWhole } from "../../match-whole.ts";

const client = {
  call: () => Promise.reject(new Error("no daemon")),
} as unknown as Session["client"];

/** Returns what `policy set` and `registry login` print before they change anything. */
async function listNotes(variable: string, options: GlobalOptions, namespace?: string) {
  process.env["SKEIN_NAMESPACE"] = variable;
  const context = { name: "prod", namespace } as NamedContext;
  const notes: string[] = [];
  const session = makeSession(options, () => client, new AbortController().signal, context);
  Object.assign(session, { note: (text: string) => notes.push(text) });
  await setPolicy(session, "base", { denyPrivileged: true }).catch(() => undefined);
  await logIn(session, "registry.test", { passwordStdin: true }).catch(() => undefined);
  return notes;
}

t.test("policy set and registry login name the default that narrows them", async (t) => {
  matchWhole(t, await listNotes("shop", {}, "blog"), [
    "the policy base covers only the namespace shop, which SKEIN_NAMESPACE selects",
    "the login covers only the namespace shop, which SKEIN_NAMESPACE selects",
  ]);
  matchWhole(t, await listNotes("", {}, "blog"), [
    /policy .* blog, which the context prod/,
    /login .* blog, which the context prod/,
  ]);
  t.strictSame(await listNotes("shop", { namespace: "shop" }, "blog"), []);
  t.strictSame(await listNotes("", {}), []);
});
