/** Adapts `node:http` to a simulation. Each process gets its own connection pools, and `Date` headers are virtual. */
import http from 'node:http';
import type { Socket } from 'node:net';
import { Origin } from './origin.ts';
import type { Replacements } from './replacements.ts';

const POOL = Symbol('pool');

const origins = new WeakMap<object, Origin>();

/** Returns the origin of the HTTP request that a socket is sending, or else that of the running code. */
export function originOfRequest(socket: Socket): Origin {
  return origins.get(Reflect.get(socket, '_httpMessage')) ?? Origin.here();
}

export function replaceHttp(replacements: Replacements, running: () => object): void {
  const pools = new Map<object, number>();
  // The pool of the default agent would outlive the simulation.
  replacements.assign(
    http,
    'globalAgent',
    new http.Agent(Reflect.get(http.globalAgent, 'options')),
  );
  replacements.functions(http.Agent.prototype, {
    getName(real, [options = {}]) {
      if (!pools.has(running())) pools.set(running(), pools.size);
      options[POOL] ??= pools.get(running());
      return `${real(options)}:${options[POOL]}`;
    },
    addRequest(real, args) {
      const origin = Origin.here();
      origins.set(args[0], origin);
      return origin.attribute(() => real(...args));
    },
  });
  replacements.functions(http.ServerResponse.prototype, {
    writeHead(real, args, response: http.ServerResponse) {
      if (response.sendDate && !response.headersSent && !response.hasHeader('date'))
        response.setHeader('Date', new Date().toUTCString());
      return real(...args);
    },
  });
}
