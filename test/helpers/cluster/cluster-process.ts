/** Runs a scenario of `cluster-child.ts` in a child process, which must exit on its own. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';

const childFile = fileURLToPath(new URL('./cluster-child.ts', import.meta.url));

interface ChildResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Runs a scenario and returns its exit code and output.
 * @param nodeOptions Node.js flags, which the child's threads inherit.
 * @param environment Environment variables to add to those of this process.
 */
export async function runChild(
  scenario: string,
  parameters: readonly string[] = [],
  nodeOptions: readonly string[] = [],
  environment: Readonly<Record<string, string>> = {},
): Promise<ChildResult> {
  const command = [...nodeOptions, childFile, scenario, ...parameters];
  const env = { ...process.env, ...environment };
  const child = spawn(process.execPath, command, { stdio: ['ignore', 'pipe', 'pipe'], env });
  const [stdout, stderr, [code]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'exit'),
  ]);
  return { code, stdout, stderr };
}

/** Returns the environment variable that makes Ringlet's threads run this code first. */
export function threadPreload(code: string): Record<string, string> {
  return { RINGLET_NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(code)}` };
}
