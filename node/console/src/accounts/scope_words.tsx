// What scopes permit, for people.
import { Name } from "../ui/parts";
import { describeScopes } from "./scopes";

export function ScopeWords({ scopes }: { scopes: string[] }) {
  if (scopes.length === 0) return <span class="soft">None</span>;
  return (
    <ul class="scope-words">
      {describeScopes(scopes).map(({ text, prefix, scope }) => (
        <li key={`${text} ${prefix ?? scope}`}>
          {text} {prefix !== undefined && <Code text={prefix} />}
          {prefix !== undefined && " and below"}
          {scope !== undefined && <Code text={scope} />}
        </li>
      ))}
    </ul>
  );
}

const Code = ({ text }: { text: string }) => (
  <code>
    <Name>{text}</Name>
  </code>
);
