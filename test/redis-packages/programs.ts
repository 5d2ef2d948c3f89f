/**
 * A small program for each package, based on its documentation. The return value shows whether the package
 * worked.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Server as NetServer } from 'node:net';
import fastifyLimit from '@fastify/rate-limit';
import { makeExecutableSchema } from '@graphql-tools/schema';
import { ThrottlerStorageRedisService } from '@nest-lab/throttler-storage-redis';
import { Controller, Get, Module } from '@nestjs/common';
import { APP_GUARD, NestFactory } from '@nestjs/core';
import { seconds, ThrottlerGuard, ThrottlerModule } from '@nestjs/throttler';
import { createAdapter } from '@socket.io/redis-adapter';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import fastify from 'fastify';
import { type ExecutionResult, parse, subscribe } from 'graphql';
import { RedisPubSub } from 'graphql-redis-subscriptions';
import type { Redis, RedisOptions } from 'ioredis';
import { type RedisReply, RedisStore } from 'rate-limit-redis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { Mutex, Semaphore } from 'redis-semaphore';
import Redlock from 'redlock';
import { Server } from 'socket.io';
import { io as openSocket } from 'socket.io-client';
import { askUntil } from '../helpers/runner/ask-until.ts';

export type Program = (connect: (options?: RedisOptions) => Redis) => Promise<unknown>;

const VISIT_COUNT = 4;

/**
 * Requests a page that is limited to 3 requests per minute.
 * @returns the status codes
 */
async function visit(url: string): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < VISIT_COUNT) statuses.push((await fetch(url)).status);
  return statuses;
}

async function urlOf(server: NetServer): Promise<string> {
  if (!server.listening) await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export const limitFlexibly: Program = async (connect) => {
  const limiter = new RateLimiterRedis({ storeClient: connect(), points: 3, duration: 60 });
  const statuses: number[] = [];
  while (statuses.length < VISIT_COUNT) {
    try {
      await limiter.consume('ann');
      statuses.push(200);
    } catch (refusal) {
      if (refusal instanceof Error) throw refusal;
      statuses.push(429);
    }
  }
  return statuses;
};

export const limitExpress: Program = async (connect) => {
  const client = connect();
  const sendCommand = (command: string, ...args: string[]) =>
    client.call(command, ...args) as Promise<RedisReply>;
  const app = express();
  app.use(rateLimit({ windowMs: 60_000, limit: 3, store: new RedisStore({ sendCommand }) }));
  app.get('/', (_, response) => void response.send('hello'));
  const server = app.listen(0, '127.0.0.1');
  const statuses = await visit(await urlOf(server));
  server.close();
  server.closeAllConnections();
  return statuses;
};

export const limitFastify: Program = async (connect) => {
  const app = fastify({ forceCloseConnections: true });
  const redis = connect({ connectTimeout: 500, maxRetriesPerRequest: 1 });
  await app.register(fastifyLimit, { max: 3, timeWindow: '1 minute', redis });
  app.get('/', async () => 'hello');
  const statuses = await visit(await app.listen({ port: 0, host: '127.0.0.1' }));
  await app.close();
  return statuses;
};

/** Decorators are called as functions, because Node.js has no syntax for them. */
export const limitNest: Program = async (connect) => {
  class Greeter {
    greet(): string {
      return 'hello';
    }
  }
  Get()(Greeter.prototype, 'greet', Object.getOwnPropertyDescriptor(Greeter.prototype, 'greet')!);
  Controller()(Greeter);
  class App {}
  const storage = new ThrottlerStorageRedisService(connect());
  Module({
    imports: [ThrottlerModule.forRoot({ throttlers: [{ limit: 3, ttl: seconds(60) }], storage })],
    controllers: [Greeter],
    providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
  })(App);
  const app = await NestFactory.create(App, { logger: false, forceCloseConnections: true });
  await app.listen(0, '127.0.0.1');
  const statuses = await visit(await app.getUrl());
  await app.close();
  return statuses;
};

/** Two clients compete for a lock. The package's types cover only older ioredis versions. */
export const lockOnce: Program = async (connect) => {
  const locks = new Redlock([connect() as never], { retryCount: 1, retryDelay: 1, retryJitter: 1 });
  const lock = () => locks.lock('locks:account:322456', 60_000).catch(() => null);
  const [first, second] = [await lock(), await lock()];
  await (await first?.extend(60_000))?.unlock();
  const third = await lock();
  return [first, second, third].map((found) => found !== null);
};

export const lockMutex: Program = async (connect) => {
  const client = connect();
  const open = () => new Mutex(client, 'lockingResource', { acquireAttemptsLimit: 1 });
  const [first, second] = [open(), open()];
  const outcomes = [await first.tryAcquire(), await second.tryAcquire()];
  await first.release();
  outcomes.push(await second.tryAcquire());
  await second.release();
  return outcomes;
};

/** Three clients compete for two permits. */
export const lockSemaphore: Program = async (connect) => {
  const client = connect();
  const options = { acquireAttemptsLimit: 1 };
  const places = [1, 2, 3].map(() => new Semaphore(client, 'lockingResource', 2, options));
  const outcomes: boolean[] = [];
  for (const place of places) outcomes.push(await place.tryAcquire());
  for (const place of places) await place.release();
  return outcomes;
};

/**
 * Starts two servers with one client each.
 * @returns the messages that each client receives from the first server
 */
export const sendToSockets: Program = async (connect) => {
  const open = async () => {
    const http = createServer().listen(0, '127.0.0.1');
    const io = new Server(http, { adapter: createAdapter(connect(), connect()) });
    const browser = openSocket(await urlOf(http));
    const heard: string[] = [];
    browser.on('news', (text: string) => heard.push(text));
    return { io, browser, heard };
  };
  const servers = [await open(), await open()];
  const { io } = servers[0]!;
  await askUntil(async () => (await io.fetchSockets()).length === 2);
  const last = servers.map(({ browser }) => new Promise<void>((done) => browser.on('last', done)));
  io.emit('news', 'hello');
  io.emit('last');
  await Promise.all(last);
  for (const server of servers) {
    server.browser.close();
    await server.io.close();
  }
  return servers.map(({ heard }) => heard);
};

/**
 * The package's types cover only older ioredis versions.
 * @returns the events that a GraphQL subscription receives
 */
export const sendToGraphql: Program = async (connect) => {
  const clients = { publisher: connect() as never, subscriber: connect() as never };
  const pubsub = new RedisPubSub(clients);
  const schema = makeExecutableSchema({
    typeDefs: 'type Query { none: Int } type Subscription { changed: String }',
    resolvers: { Subscription: { changed: { subscribe: () => pubsub.asyncIterator('changed') } } },
  });
  const document = parse('subscription { changed }');
  const events = (await subscribe({ schema, document })) as AsyncGenerator<ExecutionResult>;
  const next = async () => (await events.next()).value?.data?.changed;
  const first = next();
  // Resolves when the server has the subscription.
  await pubsub.subscribe('changed', () => {});
  await pubsub.publish('changed', { changed: 'hello' });
  await pubsub.publish('changed', { changed: 'last' });
  const heard = [await first];
  while (heard.at(-1) !== 'last') heard.push(await next());
  await events.return(undefined);
  return heard;
};
