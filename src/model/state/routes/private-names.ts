// Recognizes a name that marks an object as private.

const privatePart =
  /internal|intranet|private|vpn|tailscale|tailnet|headscale|wireguard|zerotier|netbird|twingate/i;
const privateWords = new Set(["ilb", "int", "intern", "lan", "local", "priv", "rilb", "wg"]);

/**
 * Gateways named `internal` and `external` often share the class of their controller, so only the
 * name tells them apart.
 */
export function isPrivateName(name: string): boolean {
  const words = name.toLowerCase().split(/[^a-z]+/);
  return privatePart.test(name) || words.some((word) => privateWords.has(word));
}
