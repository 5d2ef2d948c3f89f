/**
 * Tests that the simulator needs no Node.js API, and that a seed produces an identical run in a
 * browser. The browser is the command in RINGLET_BROWSER, or an installed Chromium. Without a
 * browser, only the imports of the entry point are checked.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import ts from 'typescript';
import { browserOptions, findBrowser } from '../helpers/browser/browser.ts';
import { isThere, readText } from '../helpers/project/project-files.ts';
import { parseSource } from '../helpers/project/tidy-sources.ts';
import { seedFingerprints } from '../helpers/runner/browser-seeds.ts';
import { needing } from '../helpers/runner/prerequisites.ts';

/** Returns the entry point and its transitive imports, excluding type imports. */
function closureOf(entry: string): Map<string, readonly string[]> {
  const closure = new Map<string, readonly string[]>();
  const waiting = [entry];
  for (let file = waiting.pop(); file !== undefined; file = waiting.pop()) {
    if (closure.has(file)) continue;
    const imports = parseSource(file, readText(file)).imports.filter(
      ({ isTypeOnly }) => !isTypeOnly,
    );
    closure.set(
      file,
      imports.flatMap(({ path: own, specifier }) => (own === null ? [specifier] : [])),
    );
    for (const { path: own } of imports) if (own !== null) waiting.push(own);
  }
  return closure;
}

test('the simulator imports no Node.js built-in, no npm package and no worker thread code', (t) => {
  const closure = closureOf('lib/simulator.ts');
  t.true(closure.size > 50, 'the import graph was traversed');
  for (const [file, foreign] of closure) {
    t.deepEqual(foreign, [], file);
    t.false(file.startsWith('workers/'), file);
  }
  const threads = closureOf('lib/index.ts');
  t.true(
    [...threads.values()].flat().length > 0,
    'the check does find such imports in the main entry point',
  );
});

const page = `<!doctype html><meta charset="utf-8"><title>seeds</title><script type="module">
const answer = (text) => fetch('/answer', { method: 'POST', body: text });
addEventListener('error', ({ message }) => answer(JSON.stringify(message)));
try {
  const { seedFingerprints } = await import('/test/helpers/runner/browser-seeds.ts');
  await answer(JSON.stringify(await seedFingerprints()));
} catch (error) {
  await answer(JSON.stringify(String(error?.stack ?? error)));
}
</script>`;

/** These options only strip types. */
const compilerOptions: ts.CompilerOptions = {
  module: ts.ModuleKind.ESNext,
  target: ts.ScriptTarget.ESNext,
  verbatimModuleSyntax: true,
};

/** Serves the page and the sources, and receives the page's result. */
async function serve(): Promise<{ url: string; answer: Promise<unknown>; close: () => void }> {
  const { promise: answer, resolve } = Promise.withResolvers<unknown>();
  const server = http.createServer((request, response) => {
    const file = path.posix.normalize(request.url ?? '').slice(1);
    if (request.method === 'POST') {
      const parts: Buffer[] = [];
      request.on('data', (part: Buffer) => parts.push(part));
      request.on('end', () => {
        resolve(JSON.parse(Buffer.concat(parts).toString()));
        response.end();
      });
    } else if (file === '') {
      response.setHeader('content-type', 'text/html').end(page);
    } else if (file.endsWith('.ts') && !file.startsWith('.') && isThere(file)) {
      const { outputText } = ts.transpileModule(readText(file), { compilerOptions });
      response.setHeader('content-type', 'text/javascript').end(outputText);
    } else {
      response.writeHead(404).end();
    }
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const close = () => {
    server.closeAllConnections();
    server.close();
  };
  return { url: `http://127.0.0.1:${port}/`, answer, close };
}

const browser = findBrowser();

/** Skips the test if no browser is installed and RINGLET_BROWSER is not set. */
const testWithBrowser = needing('chromium', browser !== null, test);

testWithBrowser(
  'determinism: a seed produces the same run in a browser as in Node.js',
  async (t) => {
    t.timeout(120_000);
    const profile = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-browser-'));
    const { url, answer, close } = await serve();
    const child = spawn(browser!, [...browserOptions, `--user-data-dir=${profile}`, url], {
      stdio: 'ignore',
      detached: true,
    });
    const ended = once(child, 'exit');
    // The browser and its child processes form their own process group.
    const stop = () => process.kill(-child.pid!, 'SIGKILL');
    process.once('exit', stop);
    try {
      const gone = ended.then(() => 'the browser ended without an answer');
      t.deepEqual(await Promise.race([answer, gone]), await seedFingerprints());
    } finally {
      close();
      process.off('exit', stop);
      if (child.exitCode === null) stop();
      await ended;
      fs.rmSync(profile, { recursive: true, force: true, maxRetries: 10 });
    }
  },
);
