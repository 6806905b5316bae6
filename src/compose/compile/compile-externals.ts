// Compiles `x-external`: DNS names for hosts outside the cluster.

import type { Section } from "../load/section.ts";
import { excerpt } from "../schema/tree.ts";

const ipv4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;
/** The last label must not be numeric, since that would be an IP address. */
const hostName = /^(?=.{1,253}$)(?:\w[\w-]{0,62}\.)*(?!\d+\.?$)\w[\w-]{0,62}\.?$/;

/** `taken` maps each lower-case DNS name of the manifest's services to its service. */
export function compileExternals(
  top: Section,
  taken: ReadonlyMap<string, string>,
): Record<string, string> {
  const { diagnostics } = top;
  const externals = new Map<string, string>();
  for (const [written, { text: target = "", position }] of top.pairs("x-external")) {
    const name = written.toLowerCase();
    const key = `\`x-external.${excerpt(written)}\``;
    if (!hostName.test(name)) {
      const hint = "use letters, digits, `-`, `_` and `.`";
      diagnostics.problem(position, `\`${excerpt(written)}\` is not a valid host name`, hint);
    } else if (taken.has(name)) {
      const message = `${key} is also a name of the service \`${taken.get(name)}\``;
      diagnostics.problem(position, message, "remove or rename one of them");
    } else if (externals.has(name)) {
      const message = `${key} is defined twice, since host names are case-insensitive`;
      diagnostics.problem(position, message, "remove one of them");
    } else if (!hostName.test(target) && !ipv4.test(target)) {
      // Do not quote the value: it may be a URL with a password.
      const message = `${key} must be a host name or an IPv4 address`;
      diagnostics.problem(position, message, "write it like `db.example.com`, without a port");
    } else if (taken.has(target.toLowerCase())) {
      const message = `${key} points to \`${target}\`, which is inside the cluster`;
      diagnostics.problem(position, message, "give that service `aliases` under its `networks`");
    }
    externals.set(name, target);
  }
  return Object.fromEntries(externals);
}
