/**
 * `npm run verify -- package`: packs the package, installs it into an empty project and uses it as
 * an application would, on the current Node.js version or on those given with `--node`. Exits with
 * status 1 if a check fails, and prints advice for each failure.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { checkNodeVersion } from '../../lib/core/base/node-version.ts';
import { listenForInterrupts } from '../../lib/terminal/exit.ts';
import { projectFolder } from '../helpers/project/project-files.ts';
import {
  commandChecks,
  exampleCheck,
  moduleChecks,
  nativeCheck,
  otherChecks,
  type PackageCheck,
  publintCheck,
  refusalCheck,
  runnerChecks,
  typeCheck,
} from './checks.ts';
import { createConsumer, installPackage, obtainTarball } from './packed.ts';
import { createRun, type Run } from './run.ts';

const usage = `Usage: npm run verify -- package [--node 22,24,26] [--no-git]

Pack the package, install it into an empty project, and check that it works
there. Then install the last commit from its git URL, and check that too.

Options:
  --node <versions>  comma-separated Node.js versions to test, installed from the
                     npm package \`node\` (default: the running version)
  --no-git           skip the installation from git, which builds the package again
  -h, --help         show this help

Exit status:
  0    all checks passed
  1    a check failed`;

const { values } = parseArgs({
  options: {
    node: { type: 'string' },
    'no-git': { type: 'boolean' },
    help: { type: 'boolean', short: 'h', default: false },
  },
});

const signal = listenForInterrupts();
if (values.help) {
  console.log(usage);
} else {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-package-'));
  try {
    const versions = values.node?.split(',').filter((version) => version !== '') ?? [];
    process.exitCode = (await checkPackage(folder, versions)) ? 0 : 1;
  } catch (error) {
    console.log((error as Error).message);
    process.exitCode = 1;
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

/** Runs all checks, and returns true if they all pass. */
async function checkPackage(folder: string, versions: readonly string[]): Promise<boolean> {
  const tarball = await obtainTarball(folder, { signal });
  console.log(`${path.basename(tarball)}: ${Math.round(fs.statSync(tarball).size / 1024)} KiB`);

  const consumer = path.join(folder, 'consumer');
  const run = createRun(consumer, { signal });
  const warnings = unexpectedWarnings(await installPackage(tarball, consumer, run));
  for (const warning of warnings)
    console.log(`FAILED  npm install printed an unexpected warning: ${warning}`);
  const { stdout: tree } = await run('npm', 'ls', '--all', '--omit=dev');
  console.log(tree.replace(/^.*UNMET OPTIONAL.*\n/gm, '').trim());

  const results = [warnings.length === 0];
  results.push(await runChecks([typeCheck, ...otherChecks, publintCheck], run, tarball));
  for (const version of versions.length === 0 ? [null] : versions) {
    signal.throwIfAborted();
    const nodeFolder = version === null ? undefined : await installNode(version, folder);
    if (nodeFolder === null) results.push(false);
    else results.push(await checkOnNode(createRun(consumer, { nodeFolder, signal }), tarball));
  }
  if (!values['no-git']) results.push(await checkGitInstall(path.join(folder, 'from-git')));
  return results.every((isGood) => isGood);
}

/**
 * Installs the last commit from its git URL, which makes npm build the package from a clone, and
 * checks the result.
 */
async function checkGitInstall(folder: string): Promise<boolean> {
  console.log('Installation from a git URL');
  createConsumer(folder);
  const install: PackageCheck = {
    title: 'npm install',
    advice: 'Check the `prepare` script in package.json. This check sees only committed files.',
    check: async (run) => {
      await run('npm', 'install', '--no-audit', '--no-fund', `git+${pathToFileURL(projectFolder)}`);
    },
  };
  const run = createRun(folder, { signal });
  return runChecks([install, exampleCheck, ...commandChecks], run, '');
}

/**
 * Runs the runtime checks on one Node.js version or, if it is too old, checks that it is rejected.
 */
async function checkOnNode(run: Run, tarball: string): Promise<boolean> {
  const version = (await run('node', '--version')).stdout.trim();
  console.log(`Node.js ${version}`);
  const isOld = checkNodeVersion(version.slice(1)) !== null;
  const checks = isOld
    ? [refusalCheck]
    : [nativeCheck, ...moduleChecks, ...commandChecks, ...runnerChecks];
  return runChecks(checks, run, tarball);
}

async function runChecks(
  checks: readonly PackageCheck[],
  run: Run,
  tarball: string,
): Promise<boolean> {
  let isGood = true;
  for (const { title, advice, check } of checks) {
    try {
      await check(run, tarball);
      console.log(`  ok      ${title}`);
    } catch (error) {
      signal.throwIfAborted();
      isGood = false;
      console.log(`  FAILED  ${title}. ${advice}\n${(error as Error).message}`);
    }
  }
  return isGood;
}

/**
 * Installs a Node.js version from npm. Returns the directory of its binary, or prints an error and
 * returns `null`.
 */
async function installNode(version: string, folder: string): Promise<string | null> {
  const own = path.join(folder, `node-${version}`);
  fs.mkdirSync(own);
  // The `node` package downloads its binary in an install script, which must be allowed.
  fs.writeFileSync(path.join(own, 'package.json'), '{ "allowScripts": { "node": true } }\n');
  try {
    await createRun(own, { signal })('npm', 'install', '--no-audit', `node@${version}`);
    return path.join(own, 'node_modules/.bin');
  } catch (error) {
    signal.throwIfAborted();
    console.log(
      `Node.js ${version}\n  FAILED  npm could not install this version. Choose one that \`npm view node versions\` lists.`,
    );
    console.log((error as Error).message);
    return null;
  }
}

/**
 * Returns npm's warnings, except those about install scripts. npm assumes that better-sqlite3 must
 * be compiled because it includes its sources, but no script needs to run.
 */
function unexpectedWarnings(text: string): string[] {
  return text
    .split('\n')
    .filter((line) => line.startsWith('npm warn'))
    .filter((line) => !line.startsWith('npm warn install-scripts'));
}
