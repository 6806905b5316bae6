import { existsSync } from "node:fs";

export const serviceUnit = "/etc/systemd/system/skein.service";

/** The unit of the engine in Ubuntu's Docker snap. */
export const dockerSnapUnit = "snap.docker.dockerd.service";

/** A daemon with this data directory has its sockets in /run/skein. */
export const systemDataDirectory = "/var/lib/skein";

/** Whether `skein install` has created the systemd unit on this host. */
export function isInstalled(): boolean {
  return existsSync(serviceUnit);
}

/**
 * The first line of a generated unit. Installed units are recognized by it, so it must not change.
 */
export const generatedMarker =
  "# Written anew by each install. Add to it with: systemctl edit skein";

/** Adds the lines that differ between hosts to `template`, which is deploy/skein.service. */
export function fillUnitTemplate(
  template: string,
  { relink, mounts }: { readonly relink: string; readonly mounts: string },
): string {
  return template
    .replace(/^#.*/, generatedMarker)
    .replace(/^(?=ExecStart=)/m, () => `${relink}\n`)
    .replace(/^RequiresMountsFor=.*/m, () => mounts);
}

/** Renders a generated unit from another template. A hand-written unit is returned as it is. */
export function updateUnit(installed: string, template: string): string {
  const relink = /^ExecStartPre=.* ln -sf .*/m.exec(installed)?.[0];
  const mounts = /^RequiresMountsFor=.*/m.exec(installed)?.[0];
  if (!installed.startsWith(generatedMarker) || !relink || !mounts) return installed;
  return fillUnitTemplate(template, { relink, mounts });
}
