import type { ComponentChildren } from "preact";
import { bindings, type Change, changeKinds, type Place } from "../../model/index.ts";
import { update, usePage } from "../page.ts";
import { changesOf, perform, shellTask } from "../verbs.ts";
import { Key, Link, Nothing } from "./bits.tsx";

type HeadingProps = {
  /** The way to it. */
  readonly above?: readonly (readonly [string, Place])[];
  readonly title: ComponentChildren;
  /** Its state, in a line. */
  readonly line?: ComponentChildren;
  /** What can be done here. */
  readonly children?: ComponentChildren;
};

export function Heading({ above, title, line, children }: HeadingProps) {
  return (
    <div class="heading">
      <div>
        {above && (
          <nav aria-label="The way here" class="crumbs">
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

/** Of what an address names, and the cluster does not have. */
export function Gone({ what, among }: { readonly what: string; readonly among: Place }) {
  return (
    <>
      <Heading title="Not there" />
      <Nothing>
        There is no {what} now. <Link to={among}>See what there is.</Link>
      </Nothing>
    </>
  );
}

const inMenu: readonly Change["kind"][] = ["restart", "stop", "remove"];

/** The shell and the changes of a place; the rarer ones in a menu. */
export function Actions({ of }: { readonly of: Place }) {
  const page = usePage();
  const changes = changesOf(page, of);
  const rare = changes.filter(({ kind }) => inMenu.includes(kind));
  const button = (change: Change) => <ChangeButton key={change.kind} change={change} />;
  return (
    <div class="acts">
      {shellTask(page, of) && (
        <button
          type="button"
          class="act"
          disabled={page.live.condition === "cut_off"}
          onClick={() => perform(page, "shell", of)}
        >
          Shell <Key>s</Key>
        </button>
      )}
      {changes.filter((change) => !rare.includes(change)).map(button)}
      {rare.length > 0 && (
        <details class="menu">
          <summary class="act">More</summary>
          <div>{rare.map(button)}</div>
        </details>
      )}
    </div>
  );
}

/** With an ellipsis, as it asks first. */
export function ChangeButton(props: { readonly change: Change; readonly label?: string }) {
  const page = usePage();
  const { change } = props;
  const { label, verb } = changeKinds[change.kind];
  const ask = () => update(page, { overlay: { kind: "question", change } });
  return (
    <button type="button" class="act" disabled={page.live.condition === "cut_off"} onClick={ask}>
      {props.label ?? label}… {props.label === undefined && <Key>{bindings[verb].keys[0]}</Key>}
    </button>
  );
}
