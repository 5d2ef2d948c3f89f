/**
 * The parts of the docs that are generated from the source: error codes and options.
 * Each part is enclosed in `<!-- begin: name -->` and `<!-- end: name -->`.
 */
import ts from 'typescript';
import { errorCodes } from '../../../lib/core/error-codes.ts';
import type { ErrorCode } from '../../../lib/core/errors.ts';
import { readText } from '../project/project-files.ts';
import { parseSource, walk } from '../project/tidy-sources.ts';
import { descriptionOf, tagsOf } from './doc-comments.ts';
import { isInternal } from './public-declarations.ts';

/** The cluster options that most applications set, which the configuration page lists first. */
const commonOptions = [
  'dataDir',
  'nodes',
  'replication',
  'durability',
  'requestTimeoutMs',
  'shared',
];

/** The limits that the configuration page describes. The API reference describes all others. */
export const commonLimits = [
  'memoryBytesMax',
  'keyBytesMax',
  'valueBytesMax',
  'siblingCountMax',
  'clientHeldCountMax',
  'clientHeldBytesMax',
  'watchBytesMax',
  'sessionKeyCountMax',
];

const parts: Readonly<Record<string, () => string>> = {
  common: () => memberTable('Option', 'ClusterOptions', (name) => commonOptions.includes(name)),
  errors: errorSections,
  limits: () => memberTable('Limit', 'Limits', (name) => commonLimits.includes(name)),
  options: () => memberTable('Option', 'ClusterOptions', (name) => !commonOptions.includes(name)),
};

/**
 * Returns `document` with all generated parts up to date.
 *
 * @throws {Error} if a part is unknown or has no end marker
 */
export function regenerate(document: string): string {
  let result = document;
  for (const [begin, name] of document.matchAll(/<!-- begin: (\w+) -->/g)) {
    const generate = parts[name!];
    if (generate === undefined) throw new Error(`There is no generated part "${name}".`);
    const start = result.indexOf(begin) + begin.length;
    const end = result.indexOf(`<!-- end: ${name} -->`, start);
    if (end === -1) throw new Error(`The generated part "${name}" has no end marker.`);
    result = `${result.slice(0, start)}\n\n${generate()}\n\n${result.slice(end)}`;
  }
  return result;
}

/** Returns a section for each error code. `error.help` links to these sections. */
function errorSections(): string {
  const file = 'lib/core/error-codes.ts';
  const { tree, text } = parseSource(file, readText(file));
  const sections: string[] = [];
  walk(tree, (node) => {
    if (!ts.isPropertyAssignment(node) || !Object.hasOwn(errorCodes, node.name.getText())) return;
    const group = text.slice(node.pos, node.getStart(tree)).match(/^ *\/\/ (.+)$/m);
    if (group !== null) sections.push(`## ${group[1]}`);
    const name = node.name.getText() as ErrorCode;
    const { definite, advice } = errorCodes[name];
    const outcome =
      definite === true ? '' : ' *A write that fails this way may have been applied.*';
    sections.push(`### ${name}`, `${descriptionOf(node)}${outcome}`, `**Advice:** ${advice}`);
  });
  return sections.join('\n\n');
}

/** Returns a Markdown table of the members of an interface in `lib/core/config/`. */
function memberTable(
  head: string,
  interfaceName: string,
  isListed: (name: string) => boolean = () => true,
): string {
  const members = configMembers(interfaceName).filter(({ name }) => isListed(name));
  const rows = members.map(({ name, byDefault, meaning }) => [
    `\`${name}\``,
    // `8388608 (8 MiB)` is shortened to `8 MiB`.
    byDefault.replace(/^\d+ \((.+)\)$/, '$1'),
    meaning,
  ]);
  return table([head, 'Default', 'Description'], rows);
}

/** A member of an interface in `lib/core/config/`, as its doc comment describes it. */
interface ConfigMember {
  readonly name: string;
  /** The default value, or an empty string if the comment gives none. */
  readonly byDefault: string;
  readonly meaning: string;
}

const configFiles = ['background', 'cluster-options', 'limits', 'replication'].map(
  (name) => `lib/core/config/${name}.ts`,
);

/** Returns the members of an interface in `lib/core/config/`, in declaration order. */
function configMembers(interfaceName: string): ConfigMember[] {
  const types = configFiles
    .flatMap((file) => [...parseSource(file, readText(file)).tree.statements])
    .filter((node) => ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node));
  const declared = types.find(({ name }) => name.text === interfaceName);
  if (declared === undefined || !ts.isInterfaceDeclaration(declared)) {
    throw new Error(`lib/core/config/ has no interface ${interfaceName}`);
  }
  return declared.members
    .filter(ts.isPropertySignature)
    .filter((member) => !isInternal(member))
    .map((member) => {
      const typeText = member.type?.getText().replace(/ \| undefined$/, '') ?? '';
      const type = types.find(({ name }) => [name.text, `Given<${name.text}>`].includes(typeText));
      const own = descriptionOf(member);
      return {
        name: member.name.getText(),
        byDefault: tagsOf(member, 'default')[0] ?? '',
        meaning: own === '' && type !== undefined ? descriptionOf(type) : own,
      };
    });
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  return [line(head), `${'|-'.repeat(head.length)}|`, ...rows.map(line)].join('\n');
}
