// A web application whose feature flags change while it runs. Requests read them from memory. Needs: npm install
// express

import { json, openTable } from 'bitacora-db';
import express from 'express';

const { BROKER_LIST = 'localhost:9092', PORT = '3000' } = process.env;
const brokers = BROKER_LIST.split(',');
const flags = await openTable({ brokers, topic: 'flags', value: json(), createWithPartitions: 1 });

const app = express();
app.get('/', (_request, response) => {
  response.send(flags.get('dark-mode')?.value ? 'a dark page\n' : 'a light page\n');
});
app.put('/flags/:name/:state', async (request, response) => {
  const { name, state } = request.params;
  await flags.put(name, state === 'on');
  response.send(`${name} is ${state}\n`);
});
const server = app.listen(Number(PORT), () => console.log(`http://localhost:${server.address().port}`));
