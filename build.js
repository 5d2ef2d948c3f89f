/**
 * Builds `dist/`, the published form of the project: `npm run build`.
 *
 * - Modules are put together into few files. With a file for each module it takes twice as long to import
 *   the package, and each program has several megabytes more of memory.
 * - `dist/commonjs` is for programs that use `require`. It loads the same modules, and has type
 *   declarations of its own.
 * - `dist/examples` has the programs of `examples/` in JavaScript too, because Node.js does not run
 *   TypeScript in an installed package.
 *
 * Options:
 *
 * - `--no-check` does not check types, which saves half of the time.
 * - `--if-missing` builds only while npm makes a package from a git URL, and only if there is no
 *   `dist/`. npm runs the same script at each `npm ci` in the project, where nobody needs `dist/`.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';

process.chdir(import.meta.dirname);
const options = process.argv.slice(2);
// npm sets this variable when it has cloned the project to make a package of it.
const isPacked = process.env.npm_package_resolved !== undefined;
if (options.includes('--if-missing') && (!isPacked || fs.existsSync('dist'))) process.exit();

const { exports: entries, version: packageVersion } = JSON.parse(
  fs.readFileSync('package.json', 'utf8'),
);

// What npm prints of a package can be the result of a command, so this goes elsewhere.
console.error('Building ringlet, which takes some seconds …');
fs.rmSync('dist', { recursive: true, force: true });
runNode(
  'node_modules/typescript-native/bin/tsc',
  '--project',
  'tsconfig.build.json',
  ...(options.includes('--no-check') ? ['--noCheck'] : []),
);
// The only module that stays as it is: see `buildTestServer`.
const TESTING = 'lib/testing/testing.js';
removeModules('dist/lib', 'dist/actors', 'dist/workers');
await bundle(
  ...Object.values(entries)
    .map((entry) => entry.default?.replace('./dist/', ''))
    .filter((file) => file !== undefined && file !== TESTING),
);
// Each of these runs alone, in a process or thread of its own. Together with the others they would make
// more and smaller files.
await bundle('workers/thread/thread-entry.js');
await bundle('lib/testing/test-thread.js');
await bundle('lib/cli/main.js', 'lib/cli/sim/worker.js');
buildCommonJs();
await buildTestServer();
await buildPreload();
await buildPage();
buildExamples();

function runNode(...args) {
  execFileSync(process.execPath, args, { stdio: 'inherit' });
}

/** The compiler writes a file for each module, besides its declarations. */
function removeModules(...folders) {
  for (const folder of folders) {
    for (const name of fs.readdirSync(folder, { recursive: true })) {
      const file = path.posix.join(folder, name.replaceAll('\\', '/'));
      if (file.endsWith('.js') && file !== `dist/${TESTING}`) fs.rmSync(file);
    }
  }
}

/** Writes these modules, and what they share into files of `dist/chunks`. */
async function bundle(...names) {
  await esbuild(
    { entryPoints: names.map(sourceOf), splitting: true, format: 'esm' },
    // A program that bundles this package again may have no address.
    (file) => `import.meta.url?.replace(/[^/]*$/, ${JSON.stringify(file)})`,
  );
}

function sourceOf(name) {
  return name.replace(/\.js$/, '.ts');
}

/**
 * Modules find other files by their own address. In a bundle they get the one that they would have
 * without it. The address of a module, such as `new URL('./worker.ts', import.meta.url)`, stays one that can be
 * read from the code: Next.js and others copy only the files of a package that they find like that.
 *
 * @param addressOf Makes code for the address of a file from its path relative to the file that has
 * the code.
 */
async function esbuild(options, addressOf) {
  // Not at the top: where nothing is built, it may not be installed.
  const { build } = await import('esbuild');
  const { outputFiles } = await build({
    bundle: true,
    packages: 'external',
    platform: 'node',
    target: 'node22.20',
    logLevel: 'warning',
    outbase: '.',
    outdir: 'dist',
    chunkNames: 'chunks/[name]-[hash]',
    write: false,
    plugins: [
      { name: 'addresses', setup: ({ onLoad }) => onLoad({ filter: /\.ts$/ }, noteAddress) },
      { name: 'files', setup: takeFileModule },
    ],
    ...options,
  });
  for (const { path: file, text } of outputFiles) {
    const relative = (name) =>
      path.relative(path.dirname(file), path.resolve('dist', name)).replaceAll('\\', '/');
    const code = text
      .replace(/new URL\(ADDRESS_OF\("(.*?)"\)\)/g, (code, name) =>
        options.format === 'esm' ? `new URL("${relative(name)}", import.meta.url)` : code,
      )
      .replace(/ADDRESS_OF\("(.*?)"\)/g, (_, name) => addressOf(relative(name)));
    write(file, code);
  }
}

function noteAddress({ path: file }) {
  const text = fs.readFileSync(file, 'utf8');
  if (!text.includes('import.meta.url')) return null;
  const name = path.relative('.', file).replaceAll('\\', '/').replace(/\.ts$/, '.js');
  const contents = text
    .replace(/new URL\('([^']*)\.ts', import\.meta\.url\)/g, (_, module) => {
      const target = path.posix.join(path.posix.dirname(name), `${module}.js`);
      return `new URL(ADDRESS_OF("${target}"))`;
    })
    .replaceAll('import.meta.url', `ADDRESS_OF("${name}")`);
  return { contents, loader: 'ts' };
}

/**
 * An `import` of `node:fs` asks for each of its members, and some load further modules then: streams,
 * promises and readline. Each thread would do that. So a bundle takes the module as `require` does.
 */
function takeFileModule({ onResolve, onLoad }) {
  const namespace = 'files';
  // Without the comments the bundler would keep members that nobody imports.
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
 * Writes modules and type declarations for programs that use `require`. TypeScript takes the kind
 * of a module from the nearest `package.json`, so these programs need declarations of their own.
 */
function buildCommonJs() {
  const folder = 'dist/commonjs';
  fs.mkdirSync(folder);
  fs.writeFileSync(`${folder}/package.json`, '{ "type": "commonjs" }\n');
  const targets = Object.values(entries).flatMap((entry) => entry.require ?? []);
  const declarations = new Set(targets.map(({ types }) => types.replace(folder, 'dist')));
  // The loop also visits the declarations that are added to the set on the way.
  for (const file of declarations) {
    const text = fs.readFileSync(file, 'utf8');
    for (const [, name] of text.matchAll(/(?:from |import[ (])['"](\.[^'"]+)\.[jt]s['"]/g)) {
      declarations.add(path.posix.join(path.posix.dirname(file), `${name}.d.ts`));
    }
    write(path.posix.join(folder, path.posix.relative('dist', file)), text);
  }
  for (const { default: file } of targets) {
    const module = path.posix.relative(path.posix.dirname(file), file.replace(folder, 'dist'));
    // This takes the `require` of Node.js. Jest has its own, which cannot load ES modules.
    const load = "process.getBuiltinModule('node:module').createRequire(__filename)";
    write(file, `module.exports = ${load}('${module}');\n`);
  }
}

/**
 * Writes the module of `ringlet/testing` that Jest loads. Jest refuses ES modules, so this is CommonJS
 * without any. ES modules import the same file, so that a process has one server.
 */
async function buildTestServer() {
  const module = 'lib/testing/test-server.js';
  const file = `dist/commonjs/${module}`;
  await esbuild(
    { entryPoints: [sourceOf(module)], format: 'cjs', outdir: 'dist/commonjs' },
    (name) =>
      `require('node:url').pathToFileURL(require('node:path').join(__dirname, '${name}')).href`,
  );
  write(
    `dist/${module}`,
    `export { server, testRuns } from '${path.posix.relative(path.posix.dirname(`dist/${module}`), file)}';\n`,
  );
}

/**
 * Writes the module that `ringlet try` loads into the programs that it tries. They may run in older releases of Node.js than
 * this package, and in those without ES modules.
 */
async function buildPreload() {
  const name = 'lib/try/preload/preload';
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
  fs.cpSync('lib/try/preload/python', 'dist/lib/try/preload/python', { recursive: true });
}

/** Puts the code of each page into one file, beside the files that the pages are served with: see `lib/page/files.ts`. */
async function buildPage() {
  const folder = 'lib/page/browser';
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
    define: { RINGLET_VERSION: JSON.stringify(packageVersion) },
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
  // Those in folders of their own import nothing of this project, and are copied as they are.
  for (const name of ['shop', 'limits']) fs.rmSync(`dist/examples/${name}`, { recursive: true });
  for (const source of fs.readdirSync('examples').filter((name) => name.endsWith('.ts'))) {
    const name = path.parse(source).name;
    const program = `dist/examples/${name}.js`;
    for (const file of [`examples/${source}`, program]) {
      const text = fs
        .readFileSync(file, 'utf8')
        .replace(/['"]\.\.\/lib\/index\.[jt]s['"];.*/, "'ringlet';")
        .replace(/['"]\.\.\/lib\/simulator\.[jt]s['"];.*/, "'ringlet/simulator';")
        .replace(/['"]\.\.\/lib\/serve\/serve\.[jt]s['"];.*/, "'ringlet/serve';")
        .replace(/['"]\.\.\/lib\/adapters\/jobs\.[jt]s['"];.*/, "'ringlet/jobs';")
        .replace(/['"]\.\.\/lib\/adapters\/session\.[jt]s['"];.*/, "'ringlet/session';")
        .replace(/['"]\.\.\/lib\/table\/table-store\.[jt]s['"];.*/, "'ringlet/dynamodb';")
        .replace(`npx node examples/${source}`, `node node_modules/ringlet/${program}`);
      write(`dist/examples/${path.basename(file)}`, text);
    }
    fs.rmSync(`dist/examples/${name}.d.ts`);
  }
}

function write(file, text) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, text);
}
