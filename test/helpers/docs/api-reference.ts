/**
 * Generates the reference pages of each entry point from its public declarations and their doc
 * comments. Each declaration is described once. Other entry points that export it, and other types
 * that inherit it, link to that description.
 */
import ts from 'typescript';
import { blocksOf, descriptionOf, tagsOf } from './doc-comments.ts';
import { type EntryPoint, pagesOf } from './entry-points.ts';
import { commonLimits } from './generated-parts.ts';
import { anchorOf, listOf } from './markdown.ts';
import { isInternal, nameOf, PublicDeclarations } from './public-declarations.ts';

interface Module extends EntryPoint {
  readonly exported: readonly ts.Symbol[];
}

/** The configuration page describes the members of these interfaces. */
const configurationTypes = ['ClusterOptions', 'ClusterConfig'];

/** The members of `NodeCounters` that an operator needs. The others diagnose Ringlet's own protocols. */
const operationalCounters = [
  'behindCount',
  'gapCount',
  'getCount',
  'hintBytes',
  'hintCount',
  'lostGapCount',
  'putCount',
  'recordBytes',
  'recordCount',
  'refusedCount',
  'scanCount',
  'siblingCountMax',
  'timeoutCount',
];

/** A method with more overloads than this is described by its last one, because the others only narrow its types. */
const OVERLOAD_COUNT_MAX = 8;

/** A page lists its re-exported types by name only if there are at most this many. */
const REEXPORT_COUNT_MAX = 10;

export function referencePages(
  modules: readonly Module[],
  checker: ts.TypeChecker,
): { record: string; text: string }[] {
  const reference = new Reference(modules, checker);
  return modules.flatMap((module) =>
    pagesOf(module).map((page) => ({
      record: `docs/${page}`,
      text: reference.describePage(module, page),
    })),
  );
}

class Reference {
  private readonly declarations: PublicDeclarations;
  /** The entry point that describes each symbol, which is the first one to export or mention it. */
  private readonly homes = new Map<ts.Symbol, Module>();
  /** The type under which each member is described. */
  private readonly owners = new Map<ts.Declaration, ts.Symbol>();

  constructor(modules: readonly Module[], checker: ts.TypeChecker) {
    this.declarations = new PublicDeclarations(
      checker,
      modules.flatMap(({ exported }) => exported),
    );
    for (const module of modules) this.place(sorted(module.exported), module);
    // The loop also visits the types that it adds to the map.
    for (const [symbol, module] of this.homes) {
      const members = this.declarations.membersOf(symbol);
      for (const node of [...publicDeclarationsOf(symbol), ...members]) {
        this.place(this.declarations.signatureOf(node).types, module);
      }
      for (const member of members) {
        const isDeclaredHere = symbol.declarations!.some((node) => node === member.parent);
        if (isDeclaredHere || !this.owners.has(member)) this.owners.set(member, symbol);
      }
    }
  }

  describePage(module: Module, page: string): string {
    const { name, exported, topics } = module;
    const topic = topics.find((one) => one.page === page);
    const symbols = sorted([...this.homes.keys()].filter((one) => this.pageOf(one) === page));
    const reexports = exported.filter((one) => (this.homes.get(one) ?? module) !== module);
    const own = symbols.filter((symbol) => exported.includes(symbol));
    const values = own.filter(isValue);
    const section = (head: string, members: readonly ts.Symbol[]): string[] =>
      members.length === 0 ? [] : [head, ...members.map((one) => this.describeSymbol(one, page))];
    return `${paragraphs([
      `# API of \`${name}\`${topic === undefined ? '' : `: ${topic.title}`}`,
      '<!-- Generated from the doc comments by `npm run docs`. -->',
      ['[All entry points](api.md)', ...values.map((one) => this.link(one, page))].join(' ·\n'),
      ...(topic === undefined
        ? [describeTopics(module), this.describeReexports(sorted(reexports), page)]
        : [`[Another page](${module.page}) describes \`Cluster\`, codecs and errors.`]),
      ...section('## Classes, functions and constants', values),
      ...section(
        '## Types',
        own.filter((symbol) => !isValue(symbol)),
      ),
      ...section(
        '## Supporting types\n\nThe signatures above use these types, which cannot be imported by name.',
        symbols.filter((symbol) => !own.includes(symbol)),
      ),
    ])}\n`;
  }

  private place(symbols: readonly ts.Symbol[], module: Module): void {
    for (const symbol of symbols) {
      if (this.homes.has(symbol) || publicDeclarationsOf(symbol).length === 0) continue;
      this.homes.set(symbol, module);
    }
  }

  private pageOf(symbol: ts.Symbol): string {
    const { page, topics } = this.homes.get(symbol)!;
    const { fileName } = symbol.declarations![0]!.getSourceFile();
    const isInside = (directory: string) => fileName.includes(`/dist/${directory}`);
    return topics.find(({ directories }) => directories.some(isInside))?.page ?? page;
  }

  private describeReexports(symbols: readonly ts.Symbol[], page: string): string {
    if (symbols.length === 0) return '';
    const listed = symbols.length > REEXPORT_COUNT_MAX ? symbols.filter(isValue) : symbols;
    const links = listed.map((symbol) => this.link(symbol, page));
    if (listed.length < symbols.length) links.push('related types');
    return `This entry point also exports ${listOf(links)}.`;
  }

  private describeSymbol(symbol: ts.Symbol, page: string): string {
    return paragraphs([
      `### ${symbol.name}`,
      ...publicDeclarationsOf(symbol).flatMap((node) => [this.code(node), commentOf(node)]),
      configurationTypes.includes(symbol.name)
        ? this.describeRemarks(symbol)
        : this.describeMembers(symbol, page),
    ]);
  }

  /** Links to the configuration page, and lists the remarks on options, which that page omits. */
  private describeRemarks(symbol: ts.Symbol): string {
    const remarks = this.declarations
      .membersOf(symbol)
      .flatMap((node) =>
        tagsOf(node, 'remarks').map((text) => `- ${this.code(node)}  \n  ${text}`),
      );
    const link = 'See the [configuration reference](configuration.md).';
    if (remarks.length === 0) return link;
    return paragraphs([`${link} These remarks add to its descriptions:`, remarks.join('\n')]);
  }

  private describeMembers(symbol: ts.Symbol, page: string): string {
    const listed = this.declarations
      .membersOf(symbol)
      .filter(
        (node) => symbol.name !== 'NodeCounters' || operationalCounters.includes(nameOf(node)),
      );
    const groups = Map.groupBy(listed, (one) => this.owners.get(one)!);
    const own = withoutNarrowingOverloads(groups.get(symbol) ?? []).map((node) => {
      const isCommon = symbol.name === 'Limits' && commonLimits.includes(nameOf(node));
      const text = isCommon ? 'See [Limits](configuration.md#limits).' : commentOf(node);
      return `- ${this.code(node)}  \n  ${text.replace(/\n(?=.)/g, '\n  ')}`.trimEnd();
    });
    groups.delete(symbol);
    const inherited = [...groups].map(([owner, members]) => {
      const names = new Set(members.map((node) => `\`${nameOf(node)}\``));
      return `- For ${listOf([...names])}, see ${this.link(owner, page)}.`;
    });
    return [...own, ...inherited].join('\n');
  }

  private link(symbol: ts.Symbol, from: string): string {
    const page = this.pageOf(symbol);
    return `[\`${symbol.name}\`](${page === from ? '' : page}#${anchorOf(symbol.name)})`;
  }

  private code(node: ts.Declaration): string {
    const { text } = this.declarations.signatureOf(node);
    if (text === '') return '';
    return text.includes('`') ? `\`\` ${text} \`\`` : `\`${text}\``;
  }
}

function withoutNarrowingOverloads(members: readonly ts.Declaration[]): ts.Declaration[] {
  const byName = Map.groupBy(members, nameOf);
  return members.filter((node) => {
    const overloads = byName.get(nameOf(node))!;
    return overloads.length <= OVERLOAD_COUNT_MAX || node === overloads.at(-1);
  });
}

function describeTopics({ topics }: Module): string {
  const links = topics.map(({ title, page }) => `[${title}](${page})`);
  return links.length === 0 ? '' : `Separate pages describe ${listOf(links)}.`;
}

function isValue({ flags }: ts.Symbol): boolean {
  return (flags & ts.SymbolFlags.Value) !== 0;
}

function sorted(symbols: readonly ts.Symbol[]): ts.Symbol[] {
  return symbols.toSorted((a, b) => (a.name.toLowerCase() < b.name.toLowerCase() ? -1 : 1));
}

function paragraphs(texts: readonly string[]): string {
  return texts.filter((text) => text !== '').join('\n\n');
}

function commentOf(node: ts.Declaration): string {
  const labeled = (tag: string, label: string): string[] =>
    tagsOf(node, tag).map(
      (text, index) => `${index === 0 ? label : ''}${text}${/[.?!]$/.test(text) ? '' : '.'}`,
    );
  const tags = [
    ...labeled('param', ''),
    ...labeled('returns', '*Returns:* '),
    ...labeled('default', '*Default:* '),
    ...labeled('throws', '*Throws:* '),
  ].join(' ');
  const blocks = blocksOf(node);
  return (blocks === null ? `${descriptionOf(node)} ${tags}` : `${blocks}\n\n${tags}`).trim();
}

/** A function can have both public and internal overloads. */
function publicDeclarationsOf(symbol: ts.Symbol): ts.Declaration[] {
  return symbol.declarations!.filter((node) => !isInternal(node));
}
