// Renders the dialog that is currently open, including the list of shortcuts.

import { keyBindings } from "../../model/index.ts";
import { CopyableCommand } from "../components/primitives.tsx";
import { Toggle } from "../components/table.tsx";
import { useDashboard } from "../context.ts";
import { browserKeys } from "../keyboard.ts";
import { ConfirmDialog } from "./confirm.tsx";
import { DetailsDialog } from "./details.tsx";
import { CloseButton, Dialog } from "./dialog.tsx";
import { GoToDialog } from "./go-to.tsx";

export function Overlays() {
  const { overlay } = useDashboard().uiState.get();
  switch (overlay?.kind) {
    case undefined:
      return null;
    case "confirm":
      return <ConfirmDialog change={overlay.change} />;
    case "details":
      return <DetailsDialog service={overlay.service} />;
    case "goTo":
      return <GoToDialog />;
    case "keys":
      return <ShortcutsDialog />;
    case "command":
      return (
        <Dialog title={overlay.label}>
          <p>Run this in a terminal:</p>
          <CopyableCommand text={overlay.command} />
          <div class="actions">
            <CloseButton />
          </div>
        </Dialog>
      );
  }
}

const groupTitles = {
  move: "Move",
  inspect: "Inspect",
  views: "Views",
  logs: "In logs",
  change: "Change (with confirmation)",
};

function ShortcutsDialog() {
  const isViewer = useDashboard().role === "viewer";
  const offered = Object.entries(keyBindings).filter(
    ([action, { keys, group }]) =>
      !browserKeys.includes(keys[0] ?? "") &&
      !(isViewer && (group === "change" || action === "shell")),
  );
  return (
    <Dialog title="Shortcuts" class="broad">
      <div class="keys">
        {[...Map.groupBy(offered, ([, { group }]) => group)].map(([group, all]) => (
          <section key={group}>
            <h3>{groupTitles[group]}</h3>
            <dl>
              {all.map(([action, { keys, label }]) => (
                <div key={action}>
                  <dt>
                    <kbd>{keys[0]}</kbd>
                  </dt>
                  <dd>{label}</dd>
                </div>
              ))}
            </dl>
          </section>
        ))}
      </div>
      <div class="actions">
        <Toggle label="Single-letter shortcuts" of="hasShortcuts" />
        <CloseButton />
      </div>
    </Dialog>
  );
}
