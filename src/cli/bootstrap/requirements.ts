// What a host needs from its distribution.

export type Requirement = {
  readonly debianPackage: string;
  /** A shell condition that holds if the host has it. */
  readonly test: string;
  /** The feature that needs it, if a node can run without it. */
  readonly feature?: string;
};

export const enginePackage = "docker.io";

export const requirements: readonly Requirement[] = [
  {
    debianPackage: enginePackage,
    test: "has dockerd || has podman || [ -S /var/run/docker.sock ]",
  },
  { debianPackage: "libatomic1", test: "ldconfig -p | grep -q libatomic.so.1" },
  { debianPackage: "tar", test: "has tar" },
  { debianPackage: "gzip", test: "has gzip" },
  { debianPackage: "iproute2", test: "has ip" },
  { debianPackage: "nftables", test: "has nft", feature: "service discovery and the firewall" },
  { debianPackage: "btrfs-progs", test: "has btrfs", feature: "replicated volumes" },
  { debianPackage: "restic", test: "has restic", feature: "off-site backups" },
  { debianPackage: "keepalived", test: "has keepalived", feature: "a floating address" },
];
