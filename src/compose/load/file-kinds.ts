// Recognizes Compose files and kustomizations by name, and Kubernetes manifests by content.

/** The default Compose file names, in Compose's search order. */
export const defaultFiles = [
  "compose.yaml",
  "compose.yml",
  "docker-compose.yml",
  "docker-compose.yaml",
];
export const defaultOverrides = [
  "compose.override.yml",
  "compose.override.yaml",
  "docker-compose.override.yml",
  "docker-compose.override.yaml",
];

export const kustomizationNames = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

export function isKubernetesManifest({ text }: { readonly text: string }): boolean {
  if (/^\s*\{\s*"/.test(text))
    return /"apiVersion"\s*:/.test(text) && !/"services"\s*:\s*\{/.test(text);
  // A document that was pasted from a page may be indented as a whole.
  const yaml = text.replace(/^\ufeff/, "");
  const [, indent = ""] = /^( *)[\w"'{]/m.exec(yaml) ?? [];
  const hasKey = (key: string) =>
    new RegExp(`^(?:${indent})?(?:\\{ *)?["']?${key}["']? *:`, "m").test(yaml);
  return hasKey("apiVersion") && !hasKey("services") && !hasKey("include");
}
