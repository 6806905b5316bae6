import t from "tap";
import { refuseUnsupported } from "../../../../src/agent/runtime/io/process/process-command.ts";

t.test("a process may be asked to go without a terminal and input, as by once -d", async (t) => {
  t.doesNotThrow(() => refuseUnsupported({ mounts: [], engine: { tty: false, openStdin: false } }));
  t.throws(() => refuseUnsupported({ mounts: [], engine: { tty: true } }), /\(tty\)/);
  t.throws(() => refuseUnsupported({ mounts: [], engine: { openStdin: true } }), /\(open stdin\)/);
});
