/**
 * The checks of the installed package. They run in the project that `test/package/packed.ts`
 * creates.
 */
import assert from 'node:assert/strict';
import path from 'node:path';
import { projectFolder } from '../helpers/project/project-files.ts';
import { type Output, type Run, tool } from './run.ts';

export interface PackageCheck {
  readonly title: string;
  /** A hint on where to look if the check fails. */
  readonly advice: string;
  /**
   * Runs the check.
   * @throws {Error} with a description of the failure
   */
  readonly check: (run: Run, tarball: string) => Promise<void>;
}

const typesAdvice =
  'The type declarations must compile without extra compiler options. Check the references at the top of lib/index.ts.';

/** Compiles the sample applications into the JavaScript that {@link moduleChecks} run. */
export const typeCheck: PackageCheck = {
  title: 'the types compile with nodenext, as an ES module and as CommonJS',
  advice: typesAdvice,
  // TypeScript 7 takes a quarter of the time of TypeScript 6, which {@link otherChecks} use. Its
  // built-in declarations need no checking.
  check: async (run) => {
    const compiler = path.join(projectFolder, 'node_modules/typescript-native/bin/tsc');
    const options = ['--strict', '--target', 'es2022', '--skipDefaultLibCheck', '--types', 'node'];
    const sources = [
      'module.mts',
      'commonjs.cts',
      'index-types.mts',
      'key-types.mts',
      'generic-types.mts',
      'condition-types.mts',
      'wrapper-types.mts',
    ];
    await run('node', compiler, ...options, '--module', 'nodenext', ...sources);
  },
};

export const publintCheck: PackageCheck = {
  title: 'publint finds no packaging errors',
  advice: 'Fix package.json. publint.dev/rules explains each finding.',
  check: async (run, tarball) => {
    const { stdout } = await run(tool('publint'), 'run', tarball);
    assert.match(stdout, /All good!/);
  },
};

/** Runs one of the examples that ship with the package. */
export const exampleCheck: PackageCheck = {
  title: 'an example runs against the installed package',
  advice: 'Check `dist/examples` in build.js.',
  check: async (run) => {
    const { stdout } = await run('node', 'node_modules/ringlet/dist/examples/worker.js');
    assert.equal(stdout, '144\n');
    // The docs refer to the example's source file, so the package must include it.
    const read = "require('node:fs').readFileSync('node_modules/ringlet/examples/worker.ts')";
    await run('node', '--eval', read);
  },
};

/** Checks that ES modules and CommonJS can load the package, on every supported Node.js version. */
export const moduleChecks: readonly PackageCheck[] = [
  exampleCheck,
  {
    title: 'ringlet bench runs the example workload, and a copy of its TypeScript source',
    advice: 'Check lib/benchmarking/workloads/module/source.ts, and `dist/examples` in build.js.',
    check: async (run) => {
      const example = 'node_modules/ringlet/dist/examples/bank-workload';
      await run('node', '--eval', `require('node:fs').copyFileSync('${example}.ts', 'bank.ts')`);
      const command = ['node_modules/ringlet/dist/lib/cli/main.js', 'bench', '--warmup=0'];
      for (const file of [`${example}.js`, 'bank.ts']) {
        const flags = [`--workload=${file}`, '--records=50', '--duration=500ms'];
        assert.match((await run('node', ...command, ...flags)).stdout, /transfer/);
      }
    },
  },
  {
    title: 'an ES module can import the package, and write and read data',
    advice:
      'Check `exports` in package.json. To debug, run `npm run build` and import `dist/` directly.',
    check: async (run) => {
      expectOnly(await run('node', 'module.mjs'), 'book\ncup vase\nRINGLET_CLOSED\n');
    },
  },
  {
    title: 'a CommonJS module can require the package, and write and read data',
    advice:
      'Remove any top-level `await` from the modules that lib/index.ts imports, because `require()` cannot load them.',
    check: async (run) => {
      expectOnly(await run('node', 'commonjs.cjs'), 'milk\ncup vase\n');
    },
  },
  {
    title:
      'the package works with only its statically referenced files, as in a Next.js Docker build',
    advice:
      'Refer to modules as `new URL(STRING_LITERAL, import.meta.url)`. See `esbuild` in build.js.',
    check: async (run) => {
      expectOnly(await run('node', 'named-files.mjs'), 'works\n');
    },
  },
  {
    title: 'a running host survives an upgrade in place, and rejects the new release',
    advice: 'Look for a dynamic import or a read of a package file after the cluster has opened.',
    check: async (run) => {
      expectOnly(await run('node', 'upgrade.mjs'), 'works\n');
    },
  },
  {
    title: 'an application and its threads load few files and no unneeded Node.js modules',
    advice:
      'Each loaded module costs memory. Find the import of the reported module, and check `bundle` in build.js.',
    check: async (run) => {
      const { stdout } = await run('node', '--import=./loads.mjs', 'one-thread.mjs');
      assert.equal(stdout, 'thread: few files\nprogram: few files\n');
    },
  },
];

const commandAdvice = 'Check `bin` in package.json, and lib/cli/main.ts.';

/** Checks of the CLI, on every supported Node.js version. */
export const commandChecks: readonly PackageCheck[] = [
  {
    title: 'the installed CLI prints its help and version',
    advice: commandAdvice,
    check: async (run) => {
      const help = await run('npx', '--no', 'ringlet', '--', '--help');
      assert.match(help.stdout, /^Usage: ringlet /);
      const version = await run('npx', '--no', 'ringlet', '--', '--version');
      assert.match(version.stdout, /^\d+\.\d+\.\d+\n$/);
    },
  },
  {
    title: 'the installed CLI runs `ringlet tour`',
    advice: commandAdvice,
    check: async (run) => {
      const { stdout } = await run('npx', '--no', 'ringlet', '--', 'tour', '--seconds=2', '--json');
      assert.equal((JSON.parse(stdout) as { lost: number }).lost, 0);
    },
  },
  {
    title: 'the installed CLI runs `ringlet sim` with a module',
    advice: commandAdvice,
    check: async (run) => {
      const { stdout } = await run(
        'npx',
        '--no',
        'ringlet',
        '--',
        'sim',
        'search.mjs',
        '--seeds',
        '1',
        '--json',
      );
      assert.equal((JSON.parse(stdout) as { seeds: number }).seeds, 1);
    },
  },
  {
    title: 'the installed CLI runs `ringlet page --out pages`',
    advice: commandAdvice,
    check: async (run) => {
      const { stdout } = await run('npx', '--no', 'ringlet', '--', 'page', '--out', 'pages');
      assert.match(stdout, /index\.html/);
    },
  },
];

/**
 * Checks that need the AWS SDK, mainly test runners that each load `ringlet/testing` with one line
 * of configuration.
 */
export const runnerChecks: readonly PackageCheck[] = [
  runnerCheck('Jest', 'npx', '--no', 'jest', '--', '--rootDir=runners/jest'),
  runnerCheck('Vitest', 'npx', '--no', 'vitest', '--', 'run', '--root=runners/vitest'),
  {
    title: 'npx ringlet try records the requests of a Vitest run',
    advice: 'Check lib/testing/try/trial/run-config.ts.',
    check: async (run) => {
      const tests = ['npx', '--no', 'vitest', '--', 'run', '--root=runners/vitest'];
      const options = ['--only=slow-links', '--json', '--', ...tests];
      const { stdout } = await run('npx', '--no', 'ringlet', '--', 'try', ...options);
      assert.notEqual((JSON.parse(stdout) as { requestCount: number }).requestCount, 0);
    },
  },
  runnerCheck('node:test', 'node', '--import=ringlet/testing', '--test', 'runners/node.test.mjs'),
  {
    title: 'the example with the AWS SDK runs',
    advice: 'Check `dist/examples` in build.js.',
    check: async (run) => {
      expectOnly(await run('node', 'node_modules/ringlet/dist/examples/retries.js'), '55\n50\n');
    },
  },
];

function runnerCheck(name: string, ...command: [string, ...string[]]): PackageCheck {
  return {
    title: `ringlet/testing starts a server in ${name} and empties the tables for each test`,
    advice: 'Check lib/testing/setup/testing.ts, and `buildTestServer` in build.js.',
    check: async (run) => {
      const { stdout, stderr } = await run(...command);
      assert.match(stdout + stderr, /Tests:? +2 passed|pass 2/);
    },
  };
}

/** The remaining checks, which do not depend on the Node.js version. */
export const otherChecks: readonly PackageCheck[] = [
  {
    title: 'the types compile with moduleResolution bundler',
    advice: typesAdvice,
    check: compile('--module', 'preserve', '--noEmit', 'module.mts'),
  },
  {
    title: 'the types compile with module commonjs',
    advice: typesAdvice,
    check: compile('--module', 'commonjs', '--noEmit', 'commonjs.cts'),
  },
  {
    title: 'the types compile with node16, in which CommonJS cannot require an ES module',
    advice:
      'Check the `require` conditions in the `exports` of package.json, and `dist/commonjs` in build.js.',
    check: compile('--module', 'node16', '--noEmit', 'commonjs.cts'),
  },
  {
    title: 'the types compile with moduleResolution node, which ignores `exports`',
    advice: 'Check `typesVersions` in package.json.',
    check: compile(
      ...['--module', 'commonjs', '--moduleResolution', 'node10', '--ignoreDeprecations', '6.0'],
      ...['--noEmit', 'commonjs.cts'],
    ),
  },
  {
    title: 'the types of the simulator compile for a browser',
    advice: 'Remove Node.js types from lib/simulator.ts and the modules that it imports.',
    check: compile('--module', 'preserve', '--lib', 'es2024,dom', '--noEmit', 'browser.mts'),
  },
  {
    title: 'attw (Are the Types Wrong) finds no problems',
    advice:
      'Fix `exports` and `types` in package.json, or add a justified exception in test/package/checks.ts.',
    check: async (run, tarball) => {
      await run(tool('attw'), tarball);
    },
  },
];

/** Checks that the native SQLite addon loads, which all other runtime checks depend on. */
export const nativeCheck: PackageCheck = {
  title: 'better-sqlite3 has a binary for this Node.js version',
  advice: 'Upgrade better-sqlite3, or drop this Node.js version and say so in the README.',
  check: async (run) => {
    await run('node', '--eval', "new (require('better-sqlite3'))(':memory:').close()");
  },
};

/** The only check on an unsupported Node.js version. */
export const refusalCheck: PackageCheck = {
  title: 'this unsupported Node.js version is rejected with a clear error',
  advice:
    'Make sure that nothing loads better-sqlite3 before the check in lib/core/base/node-version.ts has run.',
  check: async (run) => {
    await assert.rejects(run('node', 'module.mjs'), /RINGLET_NODE_VERSION/);
    await assert.rejects(run('npx', '--no', 'ringlet', '--', 'start'), /Ringlet needs Node\.js /);
  },
};

function compile(...args: readonly string[]): PackageCheck['check'] {
  return async (run) => {
    await run(tool('tsc'), '--strict', '--target', 'es2024', ...args);
  };
}

/** Asserts the exact stdout and an empty stderr, where Node.js warnings would appear. */
function expectOnly(output: Output, stdout: string): void {
  assert.deepEqual({ ...output }, { stdout, stderr: '' });
}
