// Prints what Sequelize or Prisma reads from the table `tickets`. Usage: read.mjs FOLDER_OF_PACKAGES ORM PORT

import { createRequire } from 'node:module';

const [folder, orm, port] = process.argv.slice(2);
const require = createRequire(`${folder}/`);
const connectionString = `postgresql://postgres@127.0.0.1:${port}/postgres`;
const ref = '00000000-0000-4000-8000-00000000000a';
const since = new Date('2026-03-02T00:00:00Z');
const show = (result) => console.log(JSON.stringify(result));

async function readWithSequelize() {
  const { Sequelize, DataTypes, Op } = require('sequelize');
  const sequelize = new Sequelize(connectionString, { logging: false });
  const fields = {
    key: { type: DataTypes.TEXT, primaryKey: true, field: '_key' },
    ref: DataTypes.UUID,
    title: DataTypes.TEXT,
    seats: DataTypes.INTEGER,
    price: DataTypes.DECIMAL(10, 2),
    paid: DataTypes.BOOLEAN,
    opened: DataTypes.DATE,
    closed: DataTypes.DATE,
    note: DataTypes.TEXT,
  };
  const tickets = sequelize.define('ticket', fields, { timestamps: false });
  const order = [['key', 'ASC']];
  show(await tickets.findAll({ order }));
  show(await tickets.findByPk('a'));
  show(await tickets.findOne({ where: { ref } }));
  show(await tickets.findAll({ where: { opened: { [Op.gte]: since }, closed: null, paid: false }, order, limit: 20 }));
  console.log(`count ${await sequelize.transaction((transaction) => tickets.count({ transaction }))}`);
  await sequelize.close();
}

async function readWithPrisma() {
  const { PrismaPg } = require('@prisma/adapter-pg');
  const { PrismaClient } = require('@prisma/client');
  const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString }) });
  const { tickets } = prisma;
  const orderBy = { key: 'asc' };
  show(await tickets.findMany({ orderBy }));
  show(await tickets.findUnique({ where: { key: 'a' } }));
  show(await tickets.findFirst({ where: { ref } }));
  show(await tickets.findMany({ where: { opened: { gte: since }, closed: null, paid: false }, orderBy, take: 20 }));
  console.log(`count ${await prisma.$transaction([tickets.count()])}`);
  await prisma.$disconnect();
}

await { sequelize: readWithSequelize, prisma: readWithPrisma }[orm]();
