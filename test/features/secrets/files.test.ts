import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import t from "tap";
import { renderSecretFiles, withRewrittenPaths } from "../../../src/features/secrets/index.ts";
import { isInMemory, MemoryFiles } from "../../../src/features/secrets/io/memory-files.ts";
import { taskId } from "../../../src/lib/index.ts";
import { buildTemplateContext } from "../../../src/model/spec/index.ts";
import { serviceSpec, template } from "../../builders.ts";

function render(kind: "config" | "secret", text: string | Uint8Array): string {
  const uses = [
    { kind, name: "a", target: "/a", bytes: Buffer.from(text), isTemplate: true },
    { kind: "config", name: "b", target: "/b", bytes: Buffer.from("{{b}}"), isTemplate: false },
  ] as const;
  const [file] = renderSecretFiles(
    uses,
    template(),
    buildTemplateContext(serviceSpec(), { slot: 2 }),
  );
  return new TextDecoder().decode(file?.bytes);
}

t.test("a template embeds its container's files, and its errors leak no secret", async (t) => {
  t.equal(render("config", '{{config "b"}}{{env "constructor"}} {{.Task.Slot}}'), "{{b}} 2");
  t.throws(() => render("config", '{{secret "b"}}'), /refers to none of this container's targets/);
  t.throws(() => render("config", Uint8Array.of(0xff)), /not valid UTF-8/);
  t.throws(() => render("config", "\n{{hunter2}}"), /line 2.*hunter2/);
  t.throws(
    () => render("secret", "\n{{hunter2}}"),
    /Cannot render secret a: syntax error in line 2\. Correct the template, then deploy again\.$/,
  );
});

t.test("the process runtime gets host paths in place of targets, or fails to start", async (t) => {
  const paths = new Map([["/db", "/memory/db"]]);
  const named = template({ environment: { FILE: "/db" }, command: ["--key=/db", "/db2"] });
  const { environment, command } = withRewrittenPaths(named, paths);
  t.strictSame([environment, command], [{ FILE: "/memory/db" }, ["--key=/memory/db", "/db2"]]);
  t.throws(() => withRewrittenPaths(template(), paths), /cannot put a file at \/db/);
});

const skip = !isInMemory("/dev/shm") && "needs /dev/shm";

t.test(
  "secret files are written only to a private tmpfs, and a later daemon cleans them up",
  { skip },
  async (t) => {
    const root = mkdtempSync("/dev/shm/skein-test-");
    t.teardown(() => rmSync(root, { recursive: true, force: true }));
    const file = { target: "/db", bytes: Buffer.from("x"), mode: 0o444, uid: 0, gid: 0 };
    const write = (task: string, into = root) =>
      new MemoryFiles(into).write(taskId(task), "", [file]).get("/db") ?? "";
    t.throws(() => write("a", `${root}/absent/below`), /mount a tmpfs/);
    chmodSync(root, 0o755);
    t.throws(() => write("a"), /other users can access/);
    chmodSync(root, 0o700);
    const [a, b] = [write("a"), write("b")];
    t.equal(write("a"), a);
    new MemoryFiles(root).retain((task) => task === "b");
    t.strictSame([existsSync(a), readFileSync(b, "utf8")], [false, "x"]);
    new MemoryFiles(root).retain(() => false);
    t.notOk(existsSync(root));
  },
);
