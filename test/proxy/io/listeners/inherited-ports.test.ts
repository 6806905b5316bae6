import { spawn } from "node:child_process";
import { once } from "node:events";
import t from "tap";

const source = import.meta.resolve("../../../../src/proxy/io/listeners/inherited-ports.ts");

t.test("a slow proxy starts although the daemon has given up the handover", async (t) => {
  const script = `
    const { inheritPorts } = await import(${JSON.stringify(source)});
    if (process.connected) await new Promise((resolve) => process.once("disconnect", resolve));
    process.exitCode = (await inheritPorts()).size;`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", script], {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  child.disconnect();
  t.strictSame(await once(child, "exit"), [0, null]);
});
