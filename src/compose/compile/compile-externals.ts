import type { Section } from "../load/section.ts";
import { shortened } from "../schema/tree.ts";

const ipv4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;
/** Its last label is no number: that would be an address. */
const hostName = /^(?=.{1,253}$)(?:\w[\w-]{0,62}\.)*(?!\d+\.?$)\w[\w-]{0,62}\.?$/;

/** `x-external`. `taken`: the names of the file's services in lower case, and whose each is. */
export function compileExternals(
  top: Section,
  taken: ReadonlyMap<string, string>,
): Record<string, string> {
  const { diagnostics } = top;
  const externals = new Map<string, string>();
  for (const [written, { text: target = "", position }] of top.pairs("x-external")) {
    const name = written.toLowerCase();
    const key = `\`x-external.${shortened(written)}\``;
    if (!hostName.test(name)) {
      const hint = "use letters, digits, `-`, `_` and `.`";
      diagnostics.problem(position, `\`${shortened(written)}\` cannot be a host name`, hint);
    } else if (taken.has(name)) {
      const what = `${key} is also a name of the service \`${taken.get(name)}\``;
      diagnostics.problem(position, what, "remove or rename one of them");
    } else if (externals.has(name)) {
      const what = `${key} is there twice, since letter case does not count in host names`;
      diagnostics.problem(position, what, "remove one of them");
    } else if (!hostName.test(target) && !ipv4.test(target)) {
      // What stands there may be a URL with a password.
      const what = `${key} must be a host name or an IPv4 address`;
      diagnostics.problem(position, what, "write it like `db.example.com`, without a port");
    } else if (taken.has(target.toLowerCase())) {
      const what = `${key} stands for \`${target}\`, which is not outside of the cluster`;
      diagnostics.problem(position, what, "give that service `aliases` under its `networks`");
    }
    externals.set(name, target);
  }
  return Object.fromEntries(externals);
}
