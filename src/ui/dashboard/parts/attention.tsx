import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Alert, AlertAction } from "../../../api/contract/index.ts";
import { mayChange, meaningOf, objectName, placeOfObject } from "../../model/index.ts";
import { addressOf } from "../address.ts";
import { focusView } from "../keyboard.ts";
import { type Overlay, update, usePage } from "../page.ts";
import { Age, Icon, Link, Name } from "./bits.tsx";

const mostAtFirst = 6;

/** Lists alerts with their suggested actions. Renders nothing if there are none. */
export function Needs(props: {
  readonly all: readonly Alert[];
  /** Extra detail for the first alert. */
  readonly children?: ComponentChildren;
}) {
  const [most, setMost] = useState(mostAtFirst);
  const { all } = props;
  const box = useRef<HTMLElement>(null);
  const hadFocus = box.current?.contains(document.activeElement);
  // A successful action removes its alert, and with it the focused button.
  useLayoutEffect(() => {
    if (hadFocus && document.activeElement === document.body) focusView();
  });
  if (all.length === 0) return null;
  return (
    <section ref={box} class="alerts" aria-label="Alerts">
      <ul>
        {all.slice(0, most).map(({ id, severity, object, since, cause, remedy, actions }, at) => (
          <li key={id} class={`is-${severity}`} data-row>
            <Icon name={severity} />
            <div class="alert-subject">
              <Link to={placeOfObject(object)}>
                <Name of={objectName(object)} />
              </Link>
              <p class="quiet">
                <span class="sr-only">{severity} </span>for <Age since={since} />
              </p>
            </div>
            <div class="alert-text">
              <p class="cause">{cause}</p>
              <p class="remedy">{remedy}</p>
              {at === 0 && props.children}
            </div>
            <div class="actions">
              {actions.map((action) => (
                <ActionButton key={action.command} action={action} />
              ))}
            </div>
          </li>
        ))}
      </ul>
      {all.length > most && (
        <button type="button" class="more" onClick={() => setMost(most + 50)}>
          {all.length - most} more
        </button>
      )}
    </section>
  );
}

function ActionButton({ action }: { readonly action: AlertAction }) {
  const page = usePage();
  const { label, command, target } = action;
  const { change, place } = meaningOf(action);
  if (place !== undefined) {
    const isHere = addressOf(place) === addressOf(page.screen.get().place);
    const isBarred = place.kind === "doctor" && !page.seesAll;
    return isHere || isBarred ? null : (
      <Link to={place} class="button">
        {label}
      </Link>
    );
  }
  const isHis = page.role === "admin" || (page.role === "deploy" && target.includes("/"));
  if (!(change ? mayChange(page, change) : isHis)) return null;
  const overlay: Overlay = change
    ? { kind: "confirm", change }
    : { kind: "command", label, command };
  return (
    <button
      type="button"
      class="button"
      disabled={change && page.live.condition === "disconnected"}
      onClick={() => update(page, { overlay })}
    >
      {label}…
    </button>
  );
}
