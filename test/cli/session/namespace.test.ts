import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { listNamespaces } from "../../../src/cli/commands/cluster/namespace.ts";
import { makeProgram } from "../../../src/cli/program.ts";
import { loadManifestFiles } from "../../../src/cli/project/manifest-files.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { quietSession } from "../views.ts";

/** Returns the error of a command that reaches no daemon. */
async function catchError(...args: readonly string[]): Promise<unknown> {
  const program = makeProgram("0.0.0");
  return await program.parseAsync([...args, "--host", "/nowhere.sock"], { from: "user" }).then(
    () => undefined,
    (error: unknown) => error,
  );
}

t.test("every command rejects an invalid namespace and quotes it", async (t) => {
  const commands = [["up"], ["config"], ["down"], ["ls"], ["ps"], ["logs", "web"], ["ns", "ls"]];
  for (const command of commands) {
    for (const namespace of ["Staging", "a/b", "_a", "", "a".repeat(64)]) {
      t.match(
        await catchError(...command, "-n", namespace),
        { code: "usage", message: `Invalid namespace name "${namespace}"` },
        `${command.join(" ")} -n ${namespace}`,
      );
    }
  }
  t.match(await catchError("ls", "-n", "staging_2-b"), { code: "unreachable" });
});

t.test("namespaces from the environment are validated too", async (t) => {
  const file = { "compose.yaml": "services: { web: { image: a } }" };
  const session = { workingDirectory: t.testdir(file), namespace: undefined } as Session;
  const optionsWith = (name: string) =>
    loadManifestFiles({ ...session, environment: { COMPOSE_PROJECT_NAME: name } }, {});
  await t.rejects(optionsWith("My Shop"), { code: "usage", message: 'namespace name "My Shop"' });
  t.match(await optionsWith("shop"), { projectName: "shop" });
  t.notOk("projectName" in (await optionsWith("")), "an empty variable counts as unset");
  const before = process.env["SKEIN_NAMESPACE"];
  t.teardown(() => {
    if (before === undefined) delete process.env["SKEIN_NAMESPACE"];
    else process.env["SKEIN_NAMESPACE"] = before;
  });
  process.env["SKEIN_NAMESPACE"] = "Staging";
  t.match(await catchError("ls"), { code: "usage", message: 'namespace name "Staging"' });
  process.env["SKEIN_NAMESPACE"] = "";
  t.match(await catchError("ls"), { code: "unreachable" });
});

t.test("ns ls -n lists one namespace, which must exist", async (t) => {
  const amounts = { services: 1, tasks: 1, cpuMillis: 0, memoryBytes: 0, quota: {} };
  const views = ["shop", "staging"].map((namespace) => ({ namespace, ...amounts }));
  const client = createApiClient({
    send: async () => ({ status: 200, lines: ReadableStream.from([JSON.stringify(views)]) }),
  });
  const printed: string[] = [];
  const session = quietSession(client, { print: (text) => printed.push(text) });
  await listNamespaces(session, { namespace: "shop" });
  t.match(printed.join(""), /shop/);
  t.notMatch(printed.join(""), /staging/);
  await t.rejects(listNamespaces(session, { namespace: "zz" }), { code: "not_found" });
});

t.test("a command that acts on all namespaces refuses -n", async (t) => {
  for (const command of [
    ["restore", "all.json"],
    ["image", "prune"],
    ["prometheus", "out"],
  ]) {
    t.match(await catchError(...command, "-n", "shop"), {
      code: "usage",
      message: "cannot be limited to shop",
    });
  }
});
