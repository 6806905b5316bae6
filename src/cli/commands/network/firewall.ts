// Implements `skein firewall`, which manages the host firewall of one node.

import type { FirewallView } from "../../../api/contract/index.ts";
import { formatBindAddress, formatPortRange } from "../../../model/spec/network/port-address.ts";
import { formatTable } from "../../output/table.ts";
import { type Session, show } from "../../session/session.ts";

/** `skein firewall status`, `confirm` and `disable` */
export async function callFirewallRoute(
  session: Session,
  route: "getFirewall" | "confirmFirewall" | "disableFirewall",
): Promise<void> {
  showFirewall(session, await session.client.call(route, { signal: session.signal }));
}

/** `skein firewall enable` */
export async function enableFirewall(
  session: Session,
  { allow = [], trust = [] }: { readonly allow?: string[]; readonly trust?: string[] },
): Promise<void> {
  const { client, signal } = session;
  showFirewall(session, await client.call("tryFirewall", { body: { allow, trust }, signal }));
}

function showFirewall(session: Session, view: FirewallView): void {
  const { node, state, secondsLeft, ports, trusted, warnings } = view;
  const heading = {
    off: "is off. It would leave open",
    trial: "awaits confirmation. Open",
    on: "is on. Open",
  }[state];
  const rows = [
    ...ports.map(({ address, first, last, protocol, purpose }) => [
      `${formatBindAddress(address, formatPortRange(first, last - first + 1))}/${protocol}`,
      purpose,
    ]),
    ...trusted.map((source) => ["all", `traffic from ${source}`]),
  ];
  show(
    session,
    view,
    () => `The firewall of ${node} ${heading}:\n${formatTable(["PORT", "FOR"], rows)}`,
  );
  for (const warning of warnings) session.note(`warning: ${warning}\n`);
  if (state !== "trial") return;
  session.note(
    `These rules are reverted in ${secondsLeft} s. Check that a new SSH connection works, then: skein firewall confirm\n`,
  );
}
