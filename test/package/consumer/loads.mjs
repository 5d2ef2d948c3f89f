/**
 * Preloaded into each thread of a program: tells at its end how many files of the package it has loaded,
 * and which modules of Node.js that take much memory.
 */
import { writeSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { isMainThread, parentPort } from 'node:worker_threads';

process.env.RINGLET_NODE_OPTIONS = `--import=${import.meta.url}`;

const loaded = new Set();
registerHooks({
  load(url, context, nextLoad) {
    loaded.add(url);
    return nextLoad(url, context);
  },
});

function report() {
  const files = [...loaded].filter((url) => url.includes('/ringlet/dist/')).length;
  const costly = ['node:child_process', 'node:net', 'node:http'];
  if (!isMainThread) costly.push('node:crypto');
  const found = costly.filter((name) => loaded.has(name));
  const size = files <= (isMainThread ? 30 : 5) ? 'few files' : `${files} files`;
  writeSync(1, `${isMainThread ? 'program' : 'thread'}: ${[size, ...found].join(', ')}\n`);
}

process.on('exit', report);
// A thread outlives its cluster, and gets no `exit` event when it is terminated.
if (!isMainThread) {
  const postMessage = parentPort.postMessage.bind(parentPort);
  parentPort.postMessage = (message) => {
    if (message === 'idle') report();
    postMessage(message);
  };
}
