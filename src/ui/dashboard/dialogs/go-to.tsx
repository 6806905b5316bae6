// The "Go to" dialog, which searches screens, services, tasks and nodes by name.

import { useState } from "preact/hooks";
import { findDestinations, type UiRoute } from "../../model/index.ts";
import { Placeholder } from "../components/primitives.tsx";
import { updateUi, useDashboard } from "../context.ts";
import { useLive } from "../hooks.ts";
import { Dialog } from "./dialog.tsx";

export function GoToDialog() {
  const dashboard = useDashboard();
  const [{ typed, at }, setState] = useState({ typed: "", at: 0 });
  useLive(({ mirror }) => [mirror.services.all, mirror.nodes.all, mirror.tasks.all.length]);
  const found = findDestinations(typed, dashboard.live.mirror);
  const go = (route: UiRoute | undefined) => {
    if (route === undefined) return;
    updateUi(dashboard, { overlay: undefined });
    dashboard.navigate(route);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const by = { ArrowDown: 1, ArrowUp: found.length - 1 }[event.key];
    if (by !== undefined) setState({ typed, at: (at + by) % found.length || 0 });
    else if (event.key === "Enter") go(found[at]?.route);
    else return;
    event.preventDefault();
  };
  return (
    <Dialog title="Go to" class="go-to">
      <input
        role="combobox"
        aria-label="A view, service, task or node"
        aria-expanded={found.length > 0}
        aria-controls="destinations"
        aria-activedescendant={found[at] && `destination-${at}`}
        placeholder="A view, service, task or node; or: logs web"
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        value={typed}
        onInput={(event) => setState({ typed: event.currentTarget.value, at: 0 })}
        onKeyDown={onKeyDown}
      />
      <div id="destinations" role="listbox" aria-label="Results" hidden={found.length === 0}>
        {found.map(({ text, category, route }, index) => (
          <button
            key={`${category} ${text} ${index}`}
            type="button"
            role="option"
            id={`destination-${index}`}
            tabIndex={-1}
            aria-selected={index === at}
            onClick={() => go(route)}
          >
            {text} <span class="quiet">{category}</span>
          </button>
        ))}
      </div>
      {found.length === 0 && <Placeholder>No matches.</Placeholder>}
    </Dialog>
  );
}
