import t from "tap";
import { makeProgram } from "../../../src/cli/program.ts";
import { changeContexts } from "../../../src/cli/session/contexts/context-file.ts";
import { runInProcess } from "../../printed/terminal.ts";

/** A variable that was set for one command is gone when its hint is pasted. */

const folder = t.testdir();
const user = { HOME: folder };
changeContexts(user, (file) => ({ ...file, contexts: { lab: { hosts: [`${folder}/none`] } } }));
t.teardown(() => process.chdir("/"));

/** Without a terminal, `ui` suggests another command before it connects. */
async function hintOf(variables: Record<string, string>, ...flags: string[]) {
  const options = { folder, on: "n1", env: { ...user, ...variables } };
  const { output } = await runInProcess(makeProgram("0.0.0"), ["ui", ...flags], options);
  process.exitCode = undefined;
  return /(?<=output: )skein .*status/.exec(output)?.[0];
}

t.test("a hint repeats the cluster that a variable selected", async (t) => {
  t.equal(await hintOf({ SKEIN_HOST: "127.0.0.1:1" }), "skein --host 127.0.0.1:1 status");
  t.equal(await hintOf({ SKEIN_CONTEXT: "lab" }), "skein --context lab status");
  t.equal(await hintOf({ SKEIN_HOST: `${folder}/none` }), "skein status", "but no socket");
  t.equal(
    await hintOf({ SKEIN_HOST: "127.0.0.1:1" }, "--context", "lab"),
    "skein --context lab status",
    "a flag overrides it",
  );
});
