/** Generates the API reference from the declarations and doc comments of the package's entry points. */
import ts from 'typescript';
import { descriptionOf, tagsOf } from './doc-comments.ts';
import { anchorOf } from './markdown.ts';

interface EntryPoint {
  readonly name: string;
  readonly exported: readonly ts.Symbol[];
}

const SIMULATOR = 'ringlet/simulator';

/** The members of these interfaces are listed in the configuration reference. */
const configurationTypes = ['ClusterOptions', 'Background', 'Limits'];

/** The reference omits longer types, which are easier to read in an editor. */
const TYPE_LENGTH_MAX = 240;

/**
 * Returns the reference pages. A name that several entry points export is described under the first
 * one.
 */
export function referencePages(
  entryPoints: readonly EntryPoint[],
  checker: ts.TypeChecker,
): { record: string; text: string }[] {
  const described = new Set<ts.Symbol>();
  const page = (title: string, introduction: string, own: readonly EntryPoint[]): string => {
    const sections = own.map(({ name, exported }) => {
      const symbols = exported.filter((symbol) => !described.has(symbol));
      for (const symbol of symbols) described.add(symbol);
      return describeEntryPoint(name, symbols, checker);
    });
    const contents = own.map(({ name }) => `[${name}](#${anchorOf(`Module ${name}`)})`);
    const notice = '<!-- Generated from the doc comments by `npm run docs`. -->';
    return `${[`# ${title}`, notice, introduction, contents.join(' ·\n'), ...sections].join('\n\n')}\n`;
  };
  const main = page(
    'API reference',
    'This page lists every export of the package, except for [those of the simulator](api-simulator.md).\nMost applications start with [`Cluster`](#cluster) and [`ClusterMap`](#clustermap).',
    entryPoints.filter(({ name }) => name !== SIMULATOR),
  );
  const simulator = page(
    'Simulator API reference',
    'The simulator also exports the maps, buckets, codecs and errors of the [main API](api.md).\nStart with the [simulator guide](simulator.md).',
    entryPoints.filter(({ name }) => name === SIMULATOR),
  );
  return [
    { record: 'docs/api.md', text: main },
    { record: 'docs/api-simulator.md', text: simulator },
  ];
}

function describeEntryPoint(
  name: string,
  symbols: readonly ts.Symbol[],
  checker: ts.TypeChecker,
): string {
  const sorted = symbols.toSorted((a, b) => (a.name.toLowerCase() < b.name.toLowerCase() ? -1 : 1));
  const values = sorted.filter(({ flags }) => flags & ts.SymbolFlags.Value);
  const types = sorted.filter((symbol) => !values.includes(symbol));
  const sections = [...values, ...types].map((symbol) => describeExport(symbol, checker));
  const contents = values.map((symbol) => `[\`${symbol.name}\`](#${anchorOf(symbol.name)})`);
  return [`## Module ${name}`, contents.join(', '), ...sections].join('\n\n');
}

function describeExport(symbol: ts.Symbol, checker: ts.TypeChecker): string {
  const paragraphs = symbol.declarations!.flatMap((node) => [headOf(node), commentOf(node)]);
  const members = configurationTypes.includes(symbol.name)
    ? ['See the [configuration reference](configuration.md).']
    : membersOf(symbol, checker).map((node) => `- ${code(node)}  \n  ${commentOf(node)}`.trimEnd());
  return [`### ${symbol.name}`, ...paragraphs, members.join('\n')]
    .filter((text) => text !== '')
    .join('\n\n');
}

/**
 * Returns the declaration without its members, or an empty string if it adds nothing to the
 * heading.
 */
function headOf(node: ts.Declaration): string {
  if (ts.isClassDeclaration(node) || ts.isInterfaceDeclaration(node)) return '';
  const text = code(node);
  return ts.isFunctionDeclaration(node) || text.length <= TYPE_LENGTH_MAX ? text : '';
}

/**
 * Returns the public members of a class or interface, including those inherited from Ringlet's own
 * types.
 */
function membersOf(symbol: ts.Symbol, checker: ts.TypeChecker): ts.Declaration[] {
  const isClass = (symbol.flags & ts.SymbolFlags.Class) !== 0;
  if (!isClass && !(symbol.flags & ts.SymbolFlags.Interface)) return [];
  const members = [
    ...(isClass ? checker.getTypeOfSymbol(symbol).getProperties() : []),
    symbol.members?.get(ts.InternalSymbolName.Constructor),
    ...checker.getDeclaredTypeOfSymbol(symbol).getProperties(),
  ];
  const hidden = ts.ModifierFlags.Private | ts.ModifierFlags.Protected;
  return members
    .flatMap((member) => member?.declarations ?? [])
    .filter((node) => /\/dist\/(?:lib|actors|workers)\//.test(node.getSourceFile().fileName))
    .filter((node) => (ts.getCombinedModifierFlags(node) & hidden) === 0)
    .filter(
      (node) =>
        !node.getText().startsWith('#') && !descriptionOf(node).startsWith('For internal use'),
    );
}

function commentOf(node: ts.Declaration): string {
  const labeled = (tag: string, label: string): string[] =>
    tagsOf(node, tag).map((text) => `${label}${text}${/[.?!]$/.test(text) ? '' : '.'}`);
  return [
    descriptionOf(node),
    ...labeled('param', ''),
    ...labeled('returns', '*Returns:* '),
    ...labeled('default', '*Default:* '),
    ...labeled('throws', '*Throws:* '),
  ]
    .join(' ')
    .trim();
}

const printer = ts.createPrinter({ removeComments: true });

/** Formats a declaration as one line of inline code. */
function code(node: ts.Declaration): string {
  const text = printer
    .printNode(ts.EmitHint.Unspecified, node, node.getSourceFile())
    .replace(/\s+/g, ' ')
    .replace(/^(?:export |declare |readonly )+|;$/g, '')
    .replace(/(\?: .*) \| undefined$/, '$1');
  return text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``;
}
