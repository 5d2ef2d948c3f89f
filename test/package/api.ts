/**
 * The exported surface of the package as text: every declaration without its comments and private members. It is made from the
 * declarations that the package brings, so it is what TypeScript shows to an application.
 */
import path from 'node:path';
import ts from 'typescript';

/** One entry of the package. */
interface Surface {
  /** The file that records it. */
  readonly record: string;
  readonly text: string;
}

const entries = [
  { name: 'ringlet', file: 'dist/lib/index.d.ts', record: 'test/package/ringlet.api.md' },
  {
    name: 'ringlet/keyv',
    file: 'dist/lib/adapters/keyv.d.ts',
    record: 'test/package/keyv.api.md',
  },
  {
    name: 'ringlet/level',
    file: 'dist/lib/adapters/level.d.ts',
    record: 'test/package/level.api.md',
  },
  {
    name: 'ringlet/simulator',
    file: 'dist/lib/simulator.d.ts',
    record: 'test/package/simulator.api.md',
  },
  {
    name: 'ringlet/opentelemetry',
    file: 'dist/lib/adapters/opentelemetry.d.ts',
    record: 'test/package/opentelemetry.api.md',
  },
  {
    name: 'ringlet/jobs',
    file: 'dist/lib/adapters/jobs.d.ts',
    record: 'test/package/jobs.api.md',
  },
  {
    name: 'ringlet/dynamodb',
    file: 'dist/lib/table/table-store.d.ts',
    record: 'test/package/dynamodb.api.md',
  },
  {
    name: 'ringlet/structured',
    file: 'dist/lib/adapters/structured.d.ts',
    record: 'test/package/structured.api.md',
  },
  { name: 'ringlet/serve', file: 'dist/lib/serve/serve.d.ts', record: 'test/package/serve.api.md' },
  { name: 'ringlet/page', file: 'dist/lib/page/entry.d.ts', record: 'test/package/page.api.md' },
  {
    name: 'ringlet/testing',
    file: 'dist/lib/serve/testing.d.ts',
    record: 'test/package/testing.api.md',
  },
];

/** What each entry of the package in `folder` exports. */
export function describeSurfaces(folder: string): Surface[] {
  const program = ts.createProgram(
    entries.map(({ file }) => path.join(folder, file)),
    { module: ts.ModuleKind.NodeNext, types: [], lib: ['lib.es2024.d.ts'] },
  );
  return entries.map(({ name, file, record }) => {
    const source = program.getSourceFile(path.join(folder, file))!;
    return { record, text: describe(name, source, program.getTypeChecker()) };
  });
}

function describe(name: string, entry: ts.SourceFile, checker: ts.TypeChecker): string {
  const resolve = (symbol: ts.Symbol): ts.Symbol =>
    symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
  const exported = checker.getExportsOfModule(checker.getSymbolAtLocation(entry)!).map(resolve);
  const symbols = new Set(exported);
  const others = new Set<string>();
  // A set hands out what is added while it is walked: so what a base extends has its turn too.
  for (const symbol of symbols) {
    for (const { node, isBase } of namesIn(declarationsOf(symbol))) {
      const named = checker.getSymbolAtLocation(node);
      if (named === undefined || !isOwn(resolve(named))) continue;
      if (isBase) symbols.add(resolve(named));
      else others.add(named.name);
    }
  }
  for (const symbol of symbols) others.delete(symbol.name);
  return [
    `# ${name}`,
    'What the package exports. Made by `npx node test/package/update-api.ts`.',
    codeOf(exported),
    '## Extended by these',
    codeOf([...symbols].slice(exported.length)),
    '## Named by these and not exported',
    `${[...others].sort().join(', ')}\n`,
  ].join('\n\n');
}

function codeOf(symbols: readonly ts.Symbol[]): string {
  const texts = symbols.flatMap((symbol) => declarationsOf(symbol).map(textOf));
  return ['```ts', texts.sort().join('\n\n'), '```'].join('\n');
}

/** The statements that declare something. */
function declarationsOf({ declarations = [] }: ts.Symbol): ts.Node[] {
  return declarations.map((node) => (ts.isVariableDeclaration(node) ? node.parent.parent : node));
}

/** Types that declarations name. */
function namesIn(declarations: readonly ts.Node[]): { node: ts.Node; isBase: boolean }[] {
  const names: { node: ts.Node; isBase: boolean }[] = [];
  const visit = (node: ts.Node): void => {
    if (isHidden(node)) return;
    if (ts.isTypeReferenceNode(node)) names.push({ node: node.typeName, isBase: false });
    if (ts.isExpressionWithTypeArguments(node)) names.push({ node: node.expression, isBase: true });
    ts.forEachChild(node, visit);
  };
  declarations.forEach(visit);
  return names;
}

/** A declaration as TypeScript prints it. */
function textOf(declaration: ts.Node): string {
  const { transformed } = ts.transform(declaration, [
    (context) => (root) => {
      const visit = (node: ts.Node): ts.Node | undefined =>
        isHidden(node) ? undefined : ts.visitEachChild(node, visit, context);
      return ts.visitEachChild(root, visit, context);
    },
  ]);
  const printer = ts.createPrinter({ removeComments: true });
  return printer.printNode(ts.EmitHint.Unspecified, transformed[0]!, declaration.getSourceFile());
}

/** Private members are nobody's business; a private constructor says that there is another way to get an object. */
function isHidden(node: ts.Node): boolean {
  if (!ts.isClassElement(node) || ts.isConstructorDeclaration(node)) return false;
  return (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private) !== 0;
}

/** True for what the package itself declares, type parameters apart. */
function isOwn({ flags, declarations = [] }: ts.Symbol): boolean {
  if (flags & ts.SymbolFlags.TypeParameter) return false;
  return declarations.some((node) =>
    /\/dist\/(?:lib|actors|workers)\//.test(node.getSourceFile().fileName),
  );
}
