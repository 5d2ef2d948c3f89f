/** The symbol of the method that `console.log` calls in Node.js to format an object. */
export const inspect: unique symbol = Symbol.for('nodejs.util.inspect.custom');
