// The header of a screen: breadcrumbs, title, status line and action buttons.

import type { ComponentChildren } from "preact";
import { bindings, type Change, changeKinds, type Place } from "../../model/index.ts";
import { update, usePage } from "../page.ts";
import { changesOf, perform, shellTask } from "../verbs.ts";
import { Key, Link, Nothing } from "./bits.tsx";

type HeadingProps = {
  readonly above?: readonly (readonly [string, Place])[];
  readonly title: ComponentChildren;
  /** A one-line status. */
  readonly line?: ComponentChildren;
  /** Actions and tools. */
  readonly children?: ComponentChildren;
};

export function Heading({ above, title, line, children }: HeadingProps) {
  return (
    <div class="heading">
      <div>
        {above && (
          <nav aria-label="Breadcrumbs" class="crumbs">
            {above.map(([text, to]) => (
              <Link key={`${to.kind} ${text}`} to={to}>
                {text}
              </Link>
            ))}
          </nav>
        )}
        <h1>{title}</h1>
        {line && <p class="line">{line}</p>}
      </div>
      {children}
    </div>
  );
}

/** Shown when the URL names an object that does not exist. */
export function Gone({ what, among }: { readonly what: string; readonly among: Place }) {
  return (
    <>
      <Heading title="Not found" />
      <Nothing>
        The {what} does not exist. <Link to={among}>Back to the list.</Link>
      </Nothing>
    </>
  );
}

const inMenu: readonly Change["kind"][] = ["restart", "stop", "remove"];

/** Buttons for the shell and the allowed changes. Rare changes are in a menu. */
export function Actions({ of }: { readonly of: Place }) {
  const page = usePage();
  const changes = changesOf(page, of);
  const rare = changes.filter(({ kind }) => inMenu.includes(kind));
  const button = (change: Change) => <ChangeButton key={change.kind} change={change} />;
  return (
    <div class="actions">
      {shellTask(page, of) && (
        <button
          type="button"
          class="button"
          disabled={page.live.condition === "disconnected"}
          onClick={() => perform(page, "shell", of)}
        >
          Shell <Key>s</Key>
        </button>
      )}
      {changes.filter((change) => !rare.includes(change)).map(button)}
      {rare.length > 0 && (
        <details class="menu">
          <summary class="button">More</summary>
          <div>{rare.map(button)}</div>
        </details>
      )}
    </div>
  );
}

/** The ellipsis signals that a confirmation follows. */
export function ChangeButton(props: { readonly change: Change; readonly label?: string }) {
  const page = usePage();
  const { change } = props;
  const { label, verb } = changeKinds[change.kind];
  const ask = () => update(page, { overlay: { kind: "confirm", change } });
  return (
    <button
      type="button"
      class="button"
      disabled={page.live.condition === "disconnected"}
      onClick={ask}
    >
      {props.label ?? label}… {props.label === undefined && <Key>{bindings[verb].keys[0]}</Key>}
    </button>
  );
}
