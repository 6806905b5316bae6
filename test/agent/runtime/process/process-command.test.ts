import t from "tap";
import { assertSupportedByProcess } from "../../../../src/agent/runtime/io/process/process-command.ts";

t.test(
  "accepts a disabled TTY and stdin, as once -d sets them, and rejects enabled ones",
  async (t) => {
    t.doesNotThrow(() =>
      assertSupportedByProcess({ mounts: [], engine: { tty: false, openStdin: false } }),
    );
    t.throws(() => assertSupportedByProcess({ mounts: [], engine: { tty: true } }), /\(tty\)/);
    t.throws(
      () => assertSupportedByProcess({ mounts: [], engine: { openStdin: true } }),
      /\(open stdin\)/,
    );
  },
);
