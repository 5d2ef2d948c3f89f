/**
 * Builds the package as npm would publish it, and installs it into an empty project. Both are
 * created in a directory that the caller removes, so the repository is not modified.
 */
import fs from 'node:fs';
import path from 'node:path';
import { isThere, projectFolder, readText } from '../helpers/project/project-files.ts';
import { createRun, type Run } from './run.ts';

/** The files and directories that the package is built from. */
const sources = [
  'package.json',
  'tsconfig.json',
  'tsconfig.build.json',
  'build.js',
  'examples',
  'lib',
  'actors',
  'workers',
];

const consumerSources = path.join(projectFolder, 'test/package/consumer');

interface Manifest {
  readonly files: readonly string[];
  readonly dependencies: Readonly<Record<string, string>>;
  readonly peerDependencies: Readonly<Record<string, string>>;
  readonly devDependencies: Readonly<Record<string, string>>;
}

const manifest = JSON.parse(readText('package.json')) as Manifest;

/** The packages that an application installs alongside Ringlet to use all of its features. */
const companions = [...Object.keys(manifest.peerDependencies), '@types/node'].filter(
  (name) => name in manifest.devDependencies,
);

/** Test runners that are too large to be dev dependencies, and the client that their tests use. */
const runners = ['vitest@5', 'jest@30', '@aws-sdk/client-dynamodb'];

interface PackOptions {
  /**
   * True to build without type checking or npm's lifecycle scripts, for tests that do not depend on
   * those.
   */
  readonly isQuick?: boolean;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Copies the project into the subdirectory `project`, and builds and packs it there.
 * @returns the path of the tarball
 * @throws {Error} with the output of the compiler or npm
 */
export async function packProject(
  folder: string,
  { isQuick = false, signal }: PackOptions = {},
): Promise<string> {
  const copy = path.join(folder, 'project');
  for (const name of [...sources, ...manifest.files.filter(isThere)]) {
    if (name === 'dist') continue;
    fs.cpSync(path.join(projectFolder, name), path.join(copy, name), { recursive: true });
  }
  link('node_modules', copy);
  const run = createRun(copy, { signal });
  if (isQuick) await run('node', 'build.js', '--no-check');
  await run('npm', 'pack', '--pack-destination', folder, `--ignore-scripts=${isQuick}`);
  return path.join(folder, fs.readdirSync(folder).find((name) => name.endsWith('.tgz'))!);
}

/**
 * Returns the tarball in `RINGLET_TARBALL`, which CI packs once for all of its stages. Without that
 * variable, it calls {@link packProject}.
 */
export async function obtainTarball(folder: string, options: PackOptions): Promise<string> {
  const shared = process.env.RINGLET_TARBALL;
  return shared ? path.resolve(shared) : packProject(folder, options);
}

/** Creates an empty project and installs the tarball with npm. Returns npm's stderr. */
export async function installPackage(tarball: string, folder: string, run: Run): Promise<string> {
  createConsumer(folder);
  const options = ['--prefer-offline', '--no-audit', '--no-fund'];
  const own = await run('npm', 'install', ...options, tarball);
  const others = companions.map((name) => `${name}@${manifest.devDependencies[name]}`);
  await run('npm', 'install', '--save-dev', ...options, ...others, ...runners);
  return own.stderr;
}

/**
 * Like {@link installPackage}, but without npm or a registry: it unpacks the tarball and links this
 * project's dependencies.
 */
export async function unpackPackage(tarball: string, folder: string, run: Run): Promise<void> {
  createConsumer(folder);
  await run('tar', '-xzf', tarball);
  fs.mkdirSync(path.join(folder, 'node_modules'));
  fs.renameSync(path.join(folder, 'package'), path.join(folder, 'node_modules/ringlet'));
  for (const name of [...Object.keys(manifest.dependencies), ...companions]) {
    link(path.join('node_modules', name), folder);
  }
}

export function createConsumer(folder: string): void {
  fs.cpSync(consumerSources, folder, { recursive: true });
  fs.writeFileSync(path.join(folder, 'package.json'), '{ "name": "consumer", "private": true }\n');
}

/** Symlinks a directory of this project to the same relative path under `folder`. */
function link(name: string, folder: string): void {
  const target = path.join(folder, name);
  fs.mkdirSync(path.dirname(target), { recursive: true });
  fs.symlinkSync(path.join(projectFolder, name), target, 'junction');
}
