import { execFileSync } from "node:child_process";
import t from "tap";

const module = new URL("../../src/lib/io/malloc-trim.ts", import.meta.url);

const program = `
  const { returnFreedMemory } = await import("${module}");
  const over = new AbortController();
  let before;
  const steps = [
    () => void (globalThis.buffers = Array.from({ length: 2_000 }, () => Buffer.alloc(2 ** 15, 1))),
    () => void (buffers = buffers.filter((_, at) => at % 100 === 99)),
    () => void (before = process.memoryUsage.rss()),
    () => over.abort(),
  ];
  async function sleep() {
    gc();
    steps.shift()();
  }
  await returnFreedMemory({ sleep }, over.signal);
  console.log((before - process.memoryUsage.rss()) / 2 ** 20);
`;

t.test("memory freed between live buffers is returned to the kernel", async (t) => {
  const flags = ["--expose-gc", "--no-concurrent-array-buffer-sweeping", "--no-warnings"];
  const mib = Number(
    execFileSync(process.execPath, [...flags, "--input-type=module", "-e", program]),
  );
  t.ok(mib > 40, `${mib} of 62 MiB`);
});
