// Proposes private service addresses to a person who creates a cluster.

import { defaultAddressRange } from "../../model/state/index.ts";
import { findPrivateRange } from "../../node/choose-address-range.ts";
import type { HostNetworks } from "../../node/host-networks.ts";
import type { Session } from "../session/session.ts";

/**
 * Returns the private range if the user accepts it. Without a terminal it proposes nothing, because
 * only a person can know whether the range is in use behind the hosts' gateways.
 */
export async function proposePrivateRange(
  { ask, note }: Pick<Session, "ask" | "note">,
  hosts: readonly HostNetworks[],
): Promise<string | undefined> {
  const range = findPrivateRange(hosts);
  if (ask === undefined || range === undefined) return undefined;
  note(
    `Services get their addresses from a range that cannot be changed later. Many applications trust only private addresses, and ${defaultAddressRange} is not private.\n` +
      `${range} is free here. Decline if a network behind your router or VPN uses it: the nodes could no longer reach that network.\n`,
  );
  for (;;) {
    const answer = (await ask(`Use ${range}? [Y/n] `)).trim();
    if (/^(y|yes)?$/i.test(answer)) return range;
    if (/^no?$/i.test(answer)) return undefined;
    note("Answer y or n. For another range, press Ctrl-C and add --address-range.\n");
  }
}
