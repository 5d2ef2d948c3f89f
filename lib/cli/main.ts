#!/usr/bin/env node
/**
 * The entry point of the `ringlet` command. It checks the Node.js version before it loads anything
 * else, because on an older version the store's native module would crash the process without a
 * message.
 */
import { checkNodeVersion } from '../core/base/node-version.ts';

const problem = checkNodeVersion(process.versions.node);
if (problem === null) {
  const { runCommandLine } = await import('./program.ts');
  await runCommandLine(process.argv.slice(2));
} else {
  process.stderr.write(`${problem}\n`);
  process.exitCode = 2;
}
