/**
 * Builds `dist/`, the published form of the project: `npm run build`.
 *
 * - Modules are bundled into a few files. With one file per module, importing the package takes
 *   twice as long and several more megabytes of memory.
 * - The entry points, the command line and the test server's thread share their chunks. Worker
 *   threads have a bundle of their own, because every thread of every cluster must load it.
 * - `dist/commonjs` is for applications that use `require`. It loads the same modules, but has its
 *   own type declarations.
 * - `dist/examples` also has the examples as JavaScript, because Node.js does not run TypeScript in
 *   an installed package.
 *
 * Options:
 *
 * - `--no-check` skips type checking, which halves the build time.
 * - `--if-missing` builds only if npm is installing from a git URL and `dist/` does not exist. npm
 *   runs the same script on every `npm ci` in a checkout, which does not need `dist/`.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';

process.chdir(import.meta.dirname);
const options = process.argv.slice(2);
// npm sets this variable when it has cloned the project to make a package of it.
const isPacked = process.env.npm_package_resolved !== undefined;
if (options.includes('--if-missing') && (!isPacked || fs.existsSync('dist'))) process.exit();

const { exports: entries } = JSON.parse(fs.readFileSync('package.json', 'utf8'));

const buildHash = hashSources();

// Scripts read the output of `npm pack`, so this message goes to stderr.
console.error('Building Ringlet. This takes a few seconds.');
fs.rmSync('dist', { recursive: true, force: true });
runNode(
  'node_modules/typescript-native/bin/tsc',
  '--project',
  'tsconfig.build.json',
  ...(options.includes('--no-check') ? ['--noCheck'] : []),
);
// This is the only module that is not bundled. See `buildTestServer`.
const TESTING = 'lib/testing/setup/testing.js';
removeFiles((file) => file.endsWith('.js') && file !== `dist/${TESTING}`);
/**
 * The library's chunks: what the command line needs to start, the rest of what the simulator can
 * share (it must not load Node.js modules), and the code that runs a cluster on threads.
 */
const GROUP_PATTERNS = [
  /^lib\/core\/(base|config)\//,
  /^lib\/(core|client|buckets|maps|cluster)\//,
  /^workers\//,
];
/** Small modules that every host loads on demand, and that would otherwise each become a chunk. */
const SYSTEM_GROUPS = [
  ['random', 'boot-id', 'processes', 'cursor-key'],
  ['system-errors', 'rename-file', 'remote-path'],
].map((names) => new Set(names.map((name) => `workers/system/${name}.ts`)));
const entryFiles = Object.values(entries)
  .map((entry) => entry.default?.replace('./dist/', ''))
  .filter((file) => file !== undefined && file !== TESTING);
await bundle(
  [
    ...entryFiles,
    'lib/cli/main.js',
    'lib/search/workload-worker.js',
    'lib/testing/setup/test-thread.js',
  ],
  [...(await chunkGroups()), ...SYSTEM_GROUPS],
);
await bundle(['workers/thread/thread-entry.js']);
const declarations = reachableDeclarations(Object.values(entries));
removeFiles((file) => file.endsWith('.d.ts') && !declarations.has(file));
buildCommonJs();
await buildTestServer();
await buildPreload();
await buildPage();
buildExamples();
removeEmptyDirectories('dist');

/**
 * Returns the hash that tells builds with the same version apart (see `workers/system/release.ts`).
 * The same sources give the same hash on every operating system.
 */
function hashSources() {
  const hash = createHash('sha256');
  const files = fs
    .globSync('{lib,actors,workers}/**/*.ts')
    .map((file) => file.replaceAll('\\', '/'));
  for (const file of files.sort()) {
    hash.update(`${file}\0${fs.readFileSync(file, 'utf8').replaceAll('\r\n', '\n')}\0`);
  }
  return hash.digest('hex').slice(0, 12);
}

function runNode(...args) {
  execFileSync(process.execPath, args, { stdio: 'inherit' });
}

/** Removes the matching files from the compiler's output for the source directories. */
function removeFiles(isUnwanted) {
  for (const found of fs.globSync('dist/{lib,actors,workers}/**/*.{js,ts}')) {
    const file = found.replaceAll('\\', '/');
    if (isUnwanted(file)) fs.rmSync(file);
  }
}

function removeEmptyDirectories(directory) {
  for (const entry of fs.readdirSync(directory, { withFileTypes: true })) {
    if (entry.isDirectory()) removeEmptyDirectories(path.join(directory, entry.name));
  }
  if (fs.readdirSync(directory).length === 0) fs.rmdirSync(directory);
}

/** Returns the declaration files that these entry points import, directly or not. */
function reachableDeclarations(targets) {
  const roots = targets.flatMap(
    ({ types }) => types?.replace(/^.\/dist(\/commonjs)?/, 'dist') ?? [],
  );
  const files = new Set(roots);
  // The loop also visits the files that it adds to the set.
  for (const file of files) {
    const text = fs.readFileSync(file, 'utf8');
    for (const [, name] of text.matchAll(/(?:from |import[ (])['"](\.[^'"]+)\.[jt]s['"]/g)) {
      files.add(path.posix.join(path.posix.dirname(file), `${name}.d.ts`));
    }
  }
  return files;
}

/**
 * Writes these modules, and puts the code that they share into `dist/chunks`.
 *
 * @param groups Sets of modules that must stay in one chunk. See `chunkGroups`.
 */
async function bundle(names, groups = []) {
  const { outputFiles } = await esbuild(splitOptions(names), groups);
  // If an application bundles this package again, `import.meta.url` may be undefined.
  const urlOf = (file) => `import.meta.url?.replace(/[^/]*$/, ${JSON.stringify(file)})`;
  writeBundles(outputFiles, 'esm', urlOf);
}

function splitOptions(names) {
  return { entryPoints: names.map(sourceOf), splitting: true, format: 'esm' };
}

/**
 * Divides the modules that `import 'ringlet'` loads into groups, each of which becomes one chunk.
 *
 * esbuild makes one chunk for each combination of entry points that use a module. Every entry point
 * and subcommand uses another part of the library, which would split it into dozens of files and
 * slow down its import. To prevent that, a module that imports one member of a group is made to
 * import all of them.
 */
async function chunkGroups() {
  const { inputs } = (await esbuild({ ...splitOptions(['lib/index.js']), metafile: true }))
    .metafile;
  const withImports = (roots) => {
    const modules = new Set(roots);
    for (const module of modules) {
      for (const { path: imported, kind } of inputs[module].imports) {
        if (kind === 'import-statement' && imported.endsWith('.ts')) modules.add(imported);
      }
    }
    return modules;
  };
  const library = [...withImports(['lib/index.ts'])];
  let grouped = new Set();
  return GROUP_PATTERNS.map((pattern) => {
    const group = withImports(library.filter((module) => pattern.test(module))).difference(grouped);
    grouped = grouped.union(group);
    return group;
  });
}

function sourceOf(name) {
  return name.replace(/\.js$/, '.ts');
}

/** Bundles in memory. Pass the result's files to `writeBundles`. */
async function esbuild(options, groups = []) {
  // esbuild is imported here because it may not be installed when nothing is built.
  const { build } = await import('esbuild');
  const load = ({ path: file }) => {
    const name = path.relative('.', file).replaceAll('\\', '/');
    const text = fs.readFileSync(file, 'utf8');
    return { contents: markUrls(name, text) + groupImports(name, text, groups), loader: 'ts' };
  };
  return build({
    bundle: true,
    packages: 'external',
    platform: 'node',
    target: 'node22.20',
    logLevel: 'warning',
    outbase: '.',
    outdir: 'dist',
    chunkNames: 'chunks/[name]-[hash]',
    define: { RINGLET_BUILD: JSON.stringify(buildHash) },
    write: false,
    plugins: [
      { name: 'sources', setup: ({ onLoad }) => onLoad({ filter: /\.ts$/ }, load) },
      { name: 'files', setup: takeFileModule },
    ],
    ...options,
  });
}

/** Returns imports of all members of each other group from which a module imports something. */
function groupImports(name, text, groups) {
  // The command's entry file checks the Node.js version before it loads anything else.
  if (name === 'lib/cli/main.ts') return '';
  const imported = [...text.matchAll(/^(?:import|export) (?!type )[^;]*?from '(\.[^']+)';/gm)].map(
    ([, module]) => path.posix.join(path.posix.dirname(name), module),
  );
  return groups
    .filter((group) => !group.has(name) && imported.some((module) => group.has(module)))
    .flatMap((group) =>
      [...group].map((module) => `\nimport ${JSON.stringify(path.resolve(module))};`),
    )
    .join('');
}

/** Replaces each use of `import.meta.url` with a marker that `writeBundles` resolves. */
function markUrls(name, text) {
  return text
    .replace(/new URL\('([^']*)\.ts', import\.meta\.url\)/g, (_, module) => {
      const target = path.posix.join(path.posix.dirname(name), `${module}.js`);
      return `new URL(URL_OF("${target}"))`;
    })
    .replaceAll('import.meta.url', `URL_OF("${name.replace(/\.ts$/, '.js')}")`);
}

/**
 * Writes bundles in which each module has the URL that it would have without bundling, because
 * modules use their URL to find other files. `new URL('./worker.ts', import.meta.url)` keeps its
 * literal path, since Next.js and other tools deploy only the files that they can trace that way.
 *
 * @param urlOf Returns the code for a file's URL, given its path relative to the bundle.
 */
function writeBundles(outputFiles, format, urlOf) {
  for (const { path: file, text } of outputFiles) {
    const relative = (name) =>
      path.relative(path.dirname(file), path.resolve('dist', name)).replaceAll('\\', '/');
    const code = text
      .replace(/new URL\(URL_OF\("(.*?)"\)\)/g, (code, name) =>
        format === 'esm' ? `new URL("${relative(name)}", import.meta.url)` : code,
      )
      .replace(/URL_OF\("(.*?)"\)/g, (_, name) => urlOf(relative(name)));
    write(file, code);
  }
}

/**
 * Makes bundles load `node:fs` the way `require` does. An `import` reads every member, and some
 * getters load further modules (streams, promises and readline), which every thread would pay for.
 */
function takeFileModule({ onResolve, onLoad }) {
  const namespace = 'files';
  // The annotation lets the bundler drop the members that are not imported.
  const lines = Object.keys(fs).map(
    (name) => `export const ${name} = /* @__PURE__ */ member('${name}');`,
  );
  const contents = [
    "const files = process.getBuiltinModule('node:fs');",
    'const member = (name) => files[name];',
    'export default files;',
    ...lines,
  ].join('\n');
  onResolve({ filter: /^node:fs$/ }, ({ path }) => ({ path, namespace }));
  onLoad({ filter: /./, namespace }, () => ({ contents }));
}

/**
 * Writes modules and type declarations for applications that use `require`. TypeScript takes a
 * module's format from the nearest `package.json`, so they need their own copy of the declarations.
 */
function buildCommonJs() {
  const folder = 'dist/commonjs';
  fs.mkdirSync(folder);
  fs.writeFileSync(`${folder}/package.json`, '{ "type": "commonjs" }\n');
  const targets = Object.values(entries).flatMap((entry) => entry.require ?? []);
  for (const file of reachableDeclarations(targets)) {
    write(path.posix.join(folder, path.posix.relative('dist', file)), fs.readFileSync(file));
  }
  for (const { default: file } of targets) {
    const module = path.posix.relative(path.posix.dirname(file), file.replace(folder, 'dist'));
    // Use the `require` of Node.js, because Jest's own cannot load ES modules.
    const load = "process.getBuiltinModule('node:module').createRequire(__filename)";
    write(file, `module.exports = ${load}('${module}');\n`);
  }
}

/**
 * Writes the part of `ringlet/testing` that Jest loads. Jest cannot load ES modules, so this is a
 * self-contained CommonJS file. ES modules import the same file, so a process has only one server.
 */
async function buildTestServer() {
  const module = 'lib/testing/setup/test-server.js';
  const file = `dist/commonjs/${module}`;
  const options = { entryPoints: [sourceOf(module)], format: 'cjs', outdir: 'dist/commonjs' };
  writeBundles(
    (await esbuild(options)).outputFiles,
    'cjs',
    (name) =>
      `require('node:url').pathToFileURL(require('node:path').join(__dirname, '${name}')).href`,
  );
  write(
    `dist/${module}`,
    `export { server, testRuns } from '${path.posix.relative(path.posix.dirname(`dist/${module}`), file)}';\n`,
  );
}

/**
 * Writes the module that `ringlet try` preloads into the processes under test. They may run on an
 * older Node.js than this package requires, so it is CommonJS for Node.js 16.
 */
async function buildPreload() {
  const name = 'lib/testing/try/preload/preload';
  const { build } = await import('esbuild');
  await build({
    entryPoints: [`${name}.ts`],
    outfile: `dist/${name}.cjs`,
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node16',
    logLevel: 'warning',
  });
  fs.cpSync('lib/testing/try/preload/python', 'dist/lib/testing/try/preload/python', {
    recursive: true,
  });
}

/** Bundles the web UI's scripts next to its HTML and CSS (`lib/local-cluster/web-ui/files.ts`). */
async function buildPage() {
  const folder = 'lib/local-cluster/web-ui/browser';
  const { build } = await import('esbuild');
  await build({
    entryPoints: {
      main: `${folder}/main.ts`,
      'view-worker': `${folder}/view-worker.ts`,
      simulator: `${folder}/simulator/main.ts`,
    },
    outdir: `dist/${folder}`,
    bundle: true,
    minify: true,
    format: 'iife',
    logLevel: 'warning',
  });
  for (const name of fs.readdirSync(folder, { recursive: true })) {
    if (/\.(html|css)$/.test(name)) fs.cpSync(`${folder}/${name}`, `dist/${folder}/${name}`);
  }
}

/**
 * Writes each example as JavaScript, to run, and as TypeScript, to copy. Both import the package by
 * its name.
 */
function buildExamples() {
  // These examples import nothing from this project, and ship unchanged.
  for (const name of ['shop', 'limits']) fs.rmSync(`dist/examples/${name}`, { recursive: true });
  for (const source of fs.globSync(['*.ts', '{blog,invoices,payments}/*.ts'], {
    cwd: 'examples',
  })) {
    const name = source.replaceAll('\\', '/').replace(/\.ts$/, '');
    const program = `dist/examples/${name}.js`;
    for (const file of [`examples/${name}.ts`, program]) {
      const text = fs
        .readFileSync(file, 'utf8')
        .replace(
          /['"](?:\.\.\/)+(lib\/.*?)\.[jt]s['"];.*/g,
          (_, module) => `'${entryNameOf(module)}';`,
        )
        .replace(`--workload examples/${name}.ts`, `--workload node_modules/ringlet/${program}`)
        .replace(`npx node examples/${name}.ts`, `node node_modules/ringlet/${program}`);
      write(`dist/examples/${name}${path.extname(file)}`, text);
    }
    fs.rmSync(`dist/examples/${name}.d.ts`);
  }
}

/** Returns the name under which the package exports a module, such as `ringlet/jobs`. */
function entryNameOf(module) {
  const subpath = Object.keys(entries).find(
    (key) => entries[key].default === `./dist/${module}.js`,
  );
  if (subpath === undefined) throw new Error(`The package does not export ${module}.ts.`);
  return subpath.replace('.', 'ringlet');
}

function write(file, text) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, text);
}
