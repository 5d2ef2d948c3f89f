/**
 * The lint rules of `test/tidy.test.ts`. Each rule takes source files and returns one line per
 * violation, or an empty list if there is none.
 */
import path from 'node:path';
import ts from 'typescript';
import {
  hostNames,
  isDeterministic,
  isHiddenFrom,
  isWithin,
  layerOf,
  refusedIn,
} from './tidy-layers.ts';
import { lineOf, type SourceFile, walk } from './tidy-sources.ts';

/** Files that are loaded by something other than an import, each with what loads it. */
const entries: Readonly<Record<string, string>> = {
  'lib/index.ts': 'package.json',
  'lib/adapters/keyv.ts': 'package.json',
  'lib/adapters/level.ts': 'package.json',
  'lib/adapters/session.ts': 'package.json',
  'lib/simulator.ts': 'package.json',
  'lib/adapters/opentelemetry.ts': 'package.json',
  'lib/adapters/structured.ts': 'package.json',
  'lib/adapters/jobs.ts': 'package.json',
  'lib/dynamodb/maps/table-store.ts': 'package.json',
  'lib/emulators/serve.ts': 'package.json',
  'lib/testing/setup/testing.ts': 'package.json',
  'lib/benchmarking/define-workload.ts': 'package.json',
  'lib/local-cluster/web-ui/entry.ts': 'package.json',
  'lib/testing/setup/test-thread.ts':
    'lib/testing/setup/test-server.ts, by an address that it puts together',
  'lib/cli/main.ts': 'package.json',
  'bench/run.ts': 'package.json',
  'test/verify.ts': 'package.json',
  'test/checks/main.ts': 'package.json',
  'test/together/load.ts': 'test/together/ava.config.js',
  'workers/thread/thread-entry.ts':
    'workers/system/thread-worker.ts, by an address that it puts together',
  'test/helpers/browser/page-pictures.ts': 'a person',
  'test/helpers/browser/document-pictures.ts': 'a person',
  'test/helpers/docs/readme-chart.ts': 'a person',
  'test/helpers/docs/update-documents.ts': 'package.json',
  'test/helpers/serve/node-tests.ts': 'test/threads/serve/testing.test.ts',
  'test/helpers/store/move-to-disks.ts': '.ci/released',
  'test/redis-packages/packages.ts': 'test/redis-packages/ava.config.js',
};

/** The maximum number of runtime dependencies. */
const DEPENDENCY_COUNT_MAX = 7;

function at(file: SourceFile, line: number, problem: string): string {
  return `${file.path}:${line}: ${problem}`;
}

// ------------------------------------------------------------------------------------------- layers

/** Checks that a file imports only from its own layer or from a strictly lower rank. */
export function checkRanks(file: SourceFile): string[] {
  const layer = layerOf(file.path);
  if (layer === null) return [at(file, 1, 'has no layer in test/helpers/project/tidy-layers.ts')];
  return file.imports
    .filter((imported) => imported.path !== null && !mayImport(file.path, imported.path))
    .map(({ line, specifier }) => at(file, line, `${layer.path} imports ${specifier}`));
}

function mayImport(file: string, imported: string): boolean {
  if (refusedIn(file).imports.some((path) => isWithin(imported, path))) return false;
  const from = layerOf(file)!;
  const to = layerOf(imported);
  return to === from || (to !== null && to.rank < from.rank);
}

/**
 * Checks that servers, the web UI, commands and adapters use the library only through its entry
 * points.
 */
export function checkGuests(file: SourceFile): string[] {
  return file.imports
    .filter(({ path }) => path !== null && isHiddenFrom(file.path, path))
    .map(({ line, specifier }) =>
      at(file, line, `${specifier} is not an entry point of the library`),
    );
}

/** Checks that there are no import cycles, including those through type-only imports. */
export function checkCircles(files: readonly SourceFile[]): string[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const done = new Set<string>();
  const circles: string[] = [];
  const follow = ({ path, imports }: SourceFile, way: readonly string[]): void => {
    if (way.includes(path)) circles.push([...way.slice(way.indexOf(path)), path].join(' > '));
    if (done.has(path)) return;
    done.add(path);
    for (const imported of imports) {
      const next = byPath.get(imported.path ?? '');
      if (next !== undefined) follow(next, [...way, path]);
    }
  };
  for (const file of files) follow(file, []);
  return circles;
}

/** Checks that no two sibling directories inside `lib`, `actors` or `workers` import each other, even indirectly. */
export function checkDirectoryCircles(files: readonly SourceFile[]): string[] {
  const directories = new Map<string, SourceFile>();
  for (const file of files.filter(({ path }) => /^(?:lib|actors|workers)\//.test(path))) {
    const from = file.path.split('/').slice(0, -1);
    for (const one of file.imports) {
      const to = one.path?.split('/').slice(0, -1) ?? [];
      const depth = from.findIndex((name, at) => name !== to[at]);
      if (depth < 1 || depth === to.length) continue;
      const [path, imported] = [from, to].map((names) => names.slice(0, depth + 1).join('/'));
      const known = directories.get(path!)?.imports ?? [];
      if (known.some((other) => other.path === imported)) continue;
      directories.set(path!, {
        ...file,
        path: path!,
        imports: [...known, { ...one, path: imported! }],
      });
    }
  }
  return checkCircles([...directories.values()]);
}

/**
 * Checks that deterministic code uses no Node.js module, package, clock or randomness, and
 * that each layer avoids its own forbidden names.
 */
export function checkForbidden(file: SourceFile): string[] {
  const layer = layerOf(file.path);
  if (layer === null) return [];
  const isHost = !isDeterministic(file.path);
  const names = [...(isHost ? [] : hostNames), ...refusedIn(file.path).names];
  const foreign = isHost ? [] : file.imports.filter(({ path }) => path === null);
  return [
    ...foreign.map(({ line, specifier }) => at(file, line, `${layer.path} imports ${specifier}`)),
    ...namesUsed(file)
      .filter(({ name }) => names.includes(name))
      .map(({ name, line }) => at(file, line, `${layer.path} uses ${name}`)),
  ];
}

/** Checks that the package renames files only with the functions that retry on Windows. */
export function checkRenames(file: SourceFile): string[] {
  const helper = 'workers/system/rename-file.ts';
  if (!/^(?:lib|workers)\//.test(file.path) || file.path === helper) return [];
  const direct = /\brenameSync\b|\b(?:fs|promises)\.rename\b|\brename\b.*'node:fs/;
  return file.text
    .split('\n')
    .flatMap((line, index) => (direct.test(line) ? [at(file, index + 1, `use ${helper}`)] : []));
}

/** The modules that supply clocks and timers on the application's thread. */
const timeSources = ['lib/core/base/time.ts', 'workers/system/host-time.ts'];

const timeModules = ['node:timers', 'node:timers/promises'];

/** The globals that an application's tests may replace with fake timers. */
const fakedNames = [
  'setTimeout',
  'setInterval',
  'setImmediate',
  'clearTimeout',
  'clearInterval',
  'clearImmediate',
  'queueMicrotask',
  'performance',
  'Date.now',
  'new Date',
  'process.nextTick',
  'process.hrtime',
];

/**
 * Checks that code on the application's thread takes clocks and timers from {@link timeSources},
 * because the globals may be fakes.
 * @param entries The entry points that applications load.
 */
export function checkTime(files: readonly SourceFile[], entries: readonly SourceFile[]): string[] {
  const loaded = new Set(entries);
  // Iterating over a Set also visits the elements that are added during the iteration.
  for (const { imports } of loaded) {
    const paths = imports.filter(({ isTypeOnly }) => !isTypeOnly).map(({ path }) => path);
    for (const file of files) if (paths.includes(file.path)) loaded.add(file);
  }
  return [...loaded]
    .filter(({ path }) => !timeSources.includes(path))
    .flatMap((file) => {
      const taken = importedNames(file, timeSources);
      const used = namesUsed(file).map(({ name, line }) => ({ what: name, line }));
      const foreign = file.imports.map(({ specifier, line }) => ({ what: specifier, line }));
      return [
        ...used.filter(({ what }) => fakedNames.includes(what) && !taken.includes(what)),
        ...foreign.filter(({ what }) => timeModules.includes(what)),
      ].map(({ what, line }) => at(file, line, `${what} must come from ${timeSources.join(', ')}`));
    });
}

function importedNames(file: SourceFile, sources: readonly string[]): string[] {
  return file.tree.statements.filter(ts.isImportDeclaration).flatMap((node) => {
    const specifier = (node.moduleSpecifier as ts.StringLiteral).text;
    const target = path.posix.join(path.posix.dirname(file.path), specifier);
    const named = node.importClause?.namedBindings;
    if (!sources.includes(target) || named === undefined || !ts.isNamedImports(named)) return [];
    return named.elements.map(({ name }) => name.text);
  });
}

/**
 * Returns the names that a file refers to, as `name`, `object.name` and `new Name`, and its uses of
 * `async` and `await`.
 */
function namesUsed(file: SourceFile): { name: string; line: number }[] {
  const used: { name: string; line: number }[] = [];
  const add = (name: string, node: ts.Node): void => {
    used.push({ name, line: lineOf(node) });
  };
  walk(file.tree, (node) => {
    if (ts.isIdentifier(node) && isReference(node)) add(node.text, node);
    else if (ts.isPropertyAccessExpression(node)) add(node.getText(file.tree), node);
    else if (ts.isNewExpression(node)) add(`new ${node.expression.getText(file.tree)}`, node);
    else if (node.kind === ts.SyntaxKind.AsyncKeyword) add('async', node);
    else if (ts.isAwaitExpression(node) || node.kind === ts.SyntaxKind.AwaitKeyword) {
      add('await', node);
    }
  });
  return used;
}

/**
 * Returns false for property and declaration names, so that a property called `process` is not
 * taken for the global.
 */
function isReference(node: ts.Identifier): boolean {
  const { parent } = node;
  if (ts.isPropertyAccessExpression(parent)) return parent.expression === node;
  return !('name' in parent && parent.name === node) || ts.isShorthandPropertyAssignment(parent);
}

// ----------------------------------------------------------------------------------------- references

/**
 * Checks that every file is reachable from an entry point, a test, a microbenchmark or an example.
 */
export function checkReferences(files: readonly SourceFile[]): string[] {
  const byPath = new Map(files.map((file) => [file.path, file]));
  const reached = new Set<string>();
  const waiting = files
    .map((file) => file.path)
    .filter((name) => name in entries || /^examples\/|\.(?:test|bench)\.ts$/.test(name));
  for (let name = waiting.pop(); name !== undefined; name = waiting.pop()) {
    const file = byPath.get(name);
    if (file === undefined || reached.has(name)) continue;
    reached.add(name);
    waiting.push(...referencesOf(file));
  }
  return files.filter(({ path }) => !reached.has(path)).map(({ path }) => `${path}: is not used`);
}

/**
 * Returns the files that a file imports or names in a string, such as the entry file of a child
 * process or worker.
 */
function referencesOf(file: SourceFile): string[] {
  const folder = path.posix.dirname(file.path);
  const references = file.imports.flatMap(({ path }) => (path === null ? [] : [path]));
  walk(file.tree, (node) => {
    if (!ts.isStringLiteralLike(node) || !node.text.endsWith('.ts')) return;
    references.push(path.posix.join(folder, node.text), path.posix.normalize(node.text));
  });
  return references;
}

// -------------------------------------------------------------------------------------------- syntax

/**
 * Checks that `any` is not used, except after a `biome-ignore` comment with a reason. Use `unknown`
 * instead.
 */
export function checkAny(file: SourceFile): string[] {
  const lines = file.text.split('\n');
  const problems: string[] = [];
  walk(file.tree, (node) => {
    if (node.kind !== ts.SyntaxKind.AnyKeyword) return;
    const line = lineOf(node);
    const isExcused = /biome-ignore lint\/suspicious\/noExplicitAny: \S/.test(
      lines[line - 2] ?? '',
    );
    if (!isExcused) problems.push(at(file, line, 'any'));
  });
  return problems;
}

/**
 * Checks that `enum` is not used, because Node.js cannot run it without a compiler. Use objects of
 * constants instead.
 */
export function checkEnums(file: SourceFile): string[] {
  const problems: string[] = [];
  walk(file.tree, (node) => {
    if (ts.isEnumDeclaration(node)) problems.push(at(file, lineOf(node), 'enum'));
  });
  return problems;
}

/**
 * Checks that an error that a `catch` block throws to an application has a `cause`. The errors of
 * commands and wire protocols are exempt, because only their messages reach the user.
 */
export function checkCauses(file: SourceFile): string[] {
  if (!/^(?:lib|actors|workers)\//.test(file.path)) return [];
  const problems: string[] = [];
  walk(file.tree, (node) => {
    if (!ts.isThrowStatement(node) || !ts.isNewExpression(node.expression)) return;
    const { expression: type, arguments: given } = node.expression;
    if (!/^(?:Ringlet|Type|Range)?Error$/.test(type.getText(file.tree))) return;
    if (ts.findAncestor(node, ts.isCatchClause) === undefined) return;
    const options = given?.at(-1);
    const hasCause =
      options !== undefined &&
      ts.isObjectLiteralExpression(options) &&
      options.properties.some(({ name }) => name?.getText(file.tree) === 'cause');
    if (!hasCause) problems.push(at(file, lineOf(node), 'throws a new error without `cause`'));
  });
  return problems;
}

/**
 * Checks that no test loop waits for other threads or processes without a timeout. Use `askUntil`
 * or `within`, which time out and report the last state that they saw.
 */
export function checkWaits(file: SourceFile): string[] {
  if (!/^test\/(?:threads|cli|package)\/.*\.test\.ts$/.test(file.path)) return [];
  const problems: string[] = [];
  walk(file.tree, (node) => {
    // A `for` loop with an increment is assumed to do work rather than wait.
    const isEndless = ts.isForStatement(node) && !node.condition && !node.incrementor;
    const waited = ts.isWhileStatement(node) ? node.expression : isEndless ? node.statement : null;
    if (waited !== null && hasAwait(waited))
      problems.push(at(file, lineOf(node), 'polls in a loop without a limit'));
  });
  return problems;
}

/**
 * Checks that tests are reproducible: their seeds come from `test/helpers/runner/seed.ts`, not from
 * a clock or `Math.random`.
 */
export function checkSeeds(file: SourceFile): string[] {
  if (!/^test\/(?!helpers\/)/.test(file.path)) return [];
  const problems: string[] = [];
  const imports = file.tree.statements.filter(ts.isImportDeclaration);
  const find = (name: string) =>
    imports.find((one) => one.moduleSpecifier.getText(file.tree).includes(name));
  const properties = find('fast-check');
  if (properties !== undefined && find('/same-cases.ts') === undefined) {
    problems.push(at(file, lineOf(properties), 'imports fast-check without same-cases.ts'));
  }
  walk(file.tree, (node) => {
    const isNamed = ts.isVariableDeclaration(node) || ts.isPropertyAssignment(node);
    if (!isNamed || !/seed$/i.test(node.name.getText(file.tree))) return;
    if (/\b(?:Date\.now|Math\.random)\(/.test(node.initializer?.getText(file.tree) ?? '')) {
      problems.push(at(file, lineOf(node), 'uses a different random seed in each run'));
    }
  });
  return problems;
}

function hasAwait(node: ts.Node): boolean {
  return ts.isAwaitExpression(node) || ts.forEachChild(node, hasAwait) === true;
}

// ------------------------------------------------------------------------------------------- comments

/**
 * Checks that no comment suppresses a type error, and that each to-do has an owner, as in
 * `TODO(name):`.
 */
export function checkComments(file: SourceFile): string[] {
  return file.comments.flatMap(({ text, line }) => {
    const problems = [];
    if (/@ts-(?:ignore|nocheck|expect-error)\b/.test(text))
      problems.push('suppresses a compiler error');
    if (/\bFIXME\b/.test(text)) problems.push('FIXME');
    if (/\bTODO\b(?!\([a-z][\w-]*\):)/.test(text)) problems.push('TODO without an owner');
    return problems.map((problem) => at(file, line, problem));
  });
}

/** Checks that the files that comments mention exist. */
export function checkPathsInComments(
  file: SourceFile,
  isThere: (file: string) => boolean,
): string[] {
  return file.comments.flatMap(({ text, line }) =>
    pathsIn(text)
      .filter((name) => !isThere(name))
      .map((name) => at(file, line, `there is no ${name}`)),
  );
}

/** Returns the project paths that occur in a string. */
export function pathsIn(text: string): string[] {
  const pattern =
    /(?<![\w./-])(?:lib|actors|workers|docs|examples|test|bench)\/[\w./-]*\w\.(?:ts|js|json|md)\b/g;
  return text.match(pattern) ?? [];
}

/** Checks that a file starts with a header comment. */
export function checkFileBlock(file: SourceFile): string[] {
  const text = file.text.replace(/^#!.*\n/, '');
  return /^\/\*\*(?!\/)/.test(text) ? [] : [at(file, 1, 'does not open with a block comment')];
}

/** Checks that every export of a public entry point has a docstring at its declaration. */
export function checkPublicDocstrings(entry: SourceFile, files: readonly SourceFile[]): string[] {
  const hasDocumentation = (file: SourceFile | undefined, name: string): boolean =>
    file !== undefined &&
    (isDocumented(file, name) ||
      exportsOf(file, files).some(
        (next) => next.name === name && hasDocumentation(next.file, name),
      ));
  return exportsOf(entry, files)
    .filter(({ file, name }) => !hasDocumentation(file, name))
    .map(({ node, name, target }) =>
      at(entry, lineOf(node), `${name} has no docstring in ${target}`),
    );
}

/** Returns the names that an entry point re-exports, each with the file that declares it. */
function exportsOf(entry: SourceFile, files: readonly SourceFile[]) {
  return entry.tree.statements
    .filter((node) => ts.isExportDeclaration(node))
    .flatMap((node) => {
      const specifier = node.moduleSpecifier as ts.StringLiteral;
      const target = path.posix.join(path.posix.dirname(entry.path), specifier.text);
      const file = files.find((candidate) => candidate.path === target);
      const { elements } = node.exportClause as ts.NamedExports;
      const names = elements.map((element) => (element.propertyName ?? element.name).text);
      return names.map((name) => ({ node, name, target, file }));
    });
}

function isDocumented(file: SourceFile, name: string): boolean {
  return file.tree.statements.some((node) => {
    if (!isExported(node) || !hasDocstring(node)) return false;
    if (ts.isVariableStatement(node)) {
      return node.declarationList.declarations.some(({ name: own }) => own.getText() === name);
    }
    return 'name' in node && (node.name as ts.Identifier).text === name;
  });
}

function isExported(node: ts.Statement): boolean {
  return (
    ts.canHaveModifiers(node) &&
    ts.getModifiers(node)?.some(({ kind }) => kind === ts.SyntaxKind.ExportKeyword) === true
  );
}

function hasDocstring(node: ts.Node): boolean {
  return ts.getJSDocCommentsAndTags(node).length > 0;
}

// -------------------------------------------------------------------------------- texts and the package

/** Checks that a file mentions no machine-specific path or registry host. */
export function checkMachines(file: { path: string; text: string }): string[] {
  const path = /(?<![\w.])(?:\/(?:home|Users|root|work|mnt)\/|[A-Z]:\\\\?Users)/;
  // A host is part of a URL or ends in a top-level domain, unlike a variable with the same name.
  const host = /\/\/registry\.[a-z]|\bregistry(?:\.[a-z-]+)+\.(?:com|org|net|io|dev|internal)\b/;
  return file.text
    .split('\n')
    .flatMap((line, index) =>
      path.test(line) || host.test(line) ? [`${file.path}:${index + 1}: ${line.trim()}`] : [],
    );
}

/** The fields of package.json that the rules read. */
export interface Package {
  readonly exports: Readonly<Record<string, string | { readonly types: string }>>;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly devDependencies: Readonly<Record<string, string>>;
}

/**
 * Checks that versions are pinned exactly, and that runtime dependencies are few and all in use.
 */
export function checkPackage(
  { dependencies, devDependencies }: Omit<Package, 'exports'>,
  files: readonly SourceFile[],
): string[] {
  const names = Object.keys(dependencies);
  const used = new Set(
    files
      .filter(({ path }) => /^(?:lib|actors|workers)\//.test(path))
      .flatMap(({ imports }) => imports.map(({ specifier }) => specifier)),
  );
  const loose = Object.entries({ ...dependencies, ...devDependencies })
    .filter(([, version]) => !/^(?:npm:.+@)?\d+\.\d+\.\d+$/.test(version))
    .map(([name, version]) => `${name}: ${version} is not one exact version`);
  const unused = names
    .filter((name) => !used.has(name))
    .map((name) => `${name}: is a runtime dependency and not imported`);
  const tooMany =
    names.length > DEPENDENCY_COUNT_MAX ? [`${names.length} runtime dependencies`] : [];
  return [...loose, ...unused, ...tooMany];
}

/** Checks that the lockfile contains no download URLs, so that it works with any registry. */
export function checkLock(lock: unknown): string[] {
  const { packages } = lock as { packages: Record<string, { resolved?: string }> };
  return Object.entries(packages)
    .filter(([, { resolved }]) => resolved !== undefined)
    .map(([name, { resolved }]) => `${name}: resolved to ${resolved}`);
}
