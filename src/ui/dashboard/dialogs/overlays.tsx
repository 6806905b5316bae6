// Renders the dialog that is currently open, including the list of shortcuts.

import { bindings } from "../../model/index.ts";
import { browsersOwn } from "../keyboard.ts";
import { usePage } from "../page.ts";
import { Command } from "../parts/bits.tsx";
import { Toggle } from "../parts/table.tsx";
import { Details } from "./details.tsx";
import { CloseButton, Dialog } from "./dialog.tsx";
import { GoTo } from "./go-to.tsx";
import { Ask } from "./question.tsx";

export function Overlays() {
  const { overlay } = usePage().screen.get();
  switch (overlay?.kind) {
    case undefined:
      return null;
    case "confirm":
      return <Ask change={overlay.change} />;
    case "details":
      return <Details service={overlay.service} />;
    case "goTo":
      return <GoTo />;
    case "keys":
      return <Keys />;
    case "command":
      return (
        <Dialog title={overlay.label}>
          <p>Run this in a terminal:</p>
          <Command text={overlay.command} />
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

function Keys() {
  const isViewer = usePage().role === "viewer";
  const offered = Object.entries(bindings).filter(
    ([verb, { keys, group }]) =>
      !browsersOwn.includes(keys[0] ?? "") &&
      !(isViewer && (group === "change" || verb === "shell")),
  );
  return (
    <Dialog title="Shortcuts" class="broad">
      <div class="keys">
        {[...Map.groupBy(offered, ([, { group }]) => group)].map(([group, all]) => (
          <section key={group}>
            <h3>{groupTitles[group]}</h3>
            <dl>
              {all.map(([verb, { keys, label }]) => (
                <div key={verb}>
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
