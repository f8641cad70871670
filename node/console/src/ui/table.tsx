import type { ComponentChildren } from "preact";

interface Props {
  class?: string;
  /** The titles of the columns. `false` omits one. */
  head: ComponentChildren[];
  children: ComponentChildren;
}

export const Table = ({ class: className, head, children }: Props) => (
  <table class={className}>
    <thead>
      <tr>{head.map((title) => title !== false && <th scope="col">{title}</th>)}</tr>
    </thead>
    <tbody>{children}</tbody>
  </table>
);

/** The title of a column of buttons, for screen readers only. */
export const ACTIONS_TITLE = <span class="visually-hidden">Actions</span>;
