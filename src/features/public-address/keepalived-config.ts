// Renders keepalived's configuration and its readiness check. See keepalived.conf(5).

import ipaddr from "ipaddr.js";
import { shellQuote } from "../../lib/index.ts";
import { addressAddedTarget, readinessPath } from "../../proxy/readiness.ts";
import type { VrrpPlan } from "./plan-vrrp.ts";
import type { VrrpRank } from "./vrrp-rank.ts";

export type VrrpInterfaces = {
  /** Gets the floating address. */
  readonly device: string;
  /** Has the advertised address, and carries VRRP. */
  readonly sourceDevice: string;
};

export type KeepalivedSettings = VrrpPlan &
  VrrpRank &
  VrrpInterfaces & {
    /** Where this host reaches its own cluster port. */
    readonly proxy: { readonly host: string; readonly port: number };
  };

/** With a full-length prefix, the kernel does not choose the address for outgoing connections. */
export function toHostPrefix(address: string): string {
  return `${address}/${address.includes(":") ? 128 : 32}`;
}

type CheckPaths = {
  /** Must contain no symbolic link, or keepalived 2.3 disables the check and runs without it. */
  readonly bash: string;
  readonly script: string;
};

export function renderConfig(settings: KeepalivedSettings, { bash, script }: CheckPaths): string {
  const { address, device, source, sourceDevice, priority, preempts } = settings;
  // Without a peer, keepalived would use multicast. This one keeps the advertisements on the host.
  const peers = settings.peers.length > 0 ? settings.peers : [address];
  const routerId = ipaddr.parse(address).toByteArray().at(-1) || 255;
  // Through bash, because /run is usually mounted noexec.
  const check = `${bash} '${script}'`;
  // A holder that has lost its peers may be unable to hear its successor, and must not keep
  // drawing the traffic back. A healthy one soon corrects what such a node has announced.
  const refreshSeconds = preempts ? 60 : 2;
  return `# Written by Skein, which overwrites any change.
global_defs {
  vrrp_version 3
  script_user root
  enable_script_security
  dynamic_interfaces
  # A busy host must not miss its advertisements.
  vrrp_priority -20
  max_auto_priority -1
}
vrrp_script proxy_ready {
  script "${check} ${readinessPath}"
  interval 1
  timeout 2
  fall 2
  rise 1
  init_fail
}
vrrp_instance skein {
  state BACKUP
  ${preempts ? "preempt" : "nopreempt"}
  interface ${sourceDevice}
  virtual_router_id ${routerId}
  priority ${priority}
  advert_int 0.5
  unicast_src_ip ${source}
  check_unicast_src
  unicast_peer {
    ${peers.join("\n    ")}
  }
  virtual_ipaddress {
    ${toHostPrefix(address)} dev ${device}
  }
  # After a partition, the holder that yields makes the other one correct the neighbours' caches.
  higher_prio_send_advert true
  garp_lower_prio_delay 1
  garp_master_delay 1
  garp_master_refresh ${refreshSeconds}
  track_script {
    proxy_ready
  }
  notify_master "${check} ${addressAddedTarget}"
}
`;
}

/** Asks the proxy with builtins of bash, since it runs every second. */
export function renderCheck(settings: KeepalivedSettings): string {
  const { proxy, source, peers, holdsWhileDrained } = settings;
  // A node without its own address hears no advertisement, and would take itself for the survivor.
  // keepalived's `track_src_ip` misses the loss on a holder, and beside any other address.
  const requireSource = `[[ $(ip -oneline address show to ${shellQuote(source)}) ]] || exit 1\n`;
  return `${peers.length > 0 ? requireSource : ""}exec 2>/dev/null 3<>${shellQuote(`/dev/tcp/${proxy.host}/${proxy.port}`)} || exit 1
printf 'GET %s HTTP/1.0\\r\\n\\r\\n' "$1" >&3
while read -r -t 5 line <&3; do
  case $line in ${holdsWhileDrained ? "ready|drained" : "ready"}) exit 0 ;; esac
done
exit 1
`;
}
