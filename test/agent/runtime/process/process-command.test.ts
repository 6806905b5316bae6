import t from "tap";
import { refuseUnsupported } from "../../../../src/agent/runtime/io/process/process-command.ts";

t.test(
  "accepts a disabled TTY and stdin, as once -d sets them, and rejects enabled ones",
  async (t) => {
    t.doesNotThrow(() =>
      refuseUnsupported({ mounts: [], engine: { tty: false, openStdin: false } }),
    );
    t.throws(() => refuseUnsupported({ mounts: [], engine: { tty: true } }), /\(tty\)/);
    t.throws(
      () => refuseUnsupported({ mounts: [], engine: { openStdin: true } }),
      /\(open stdin\)/,
    );
  },
);
