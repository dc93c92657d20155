// A shop whose lists of products come from the query cache of TypeORM. It serves GET /CATEGORY.

require("reflect-metadata");
const http = require("node:http");
const { DataSource, EntitySchema } = require("typeorm");

const Product = new EntitySchema({
  name: "Product",
  tableName: "products",
  columns: { id: { type: "int", primary: true }, name: { type: "varchar" }, category_id: { type: "int" } },
});

const [host, port] = process.env.REDIS.split(":");
const shop = new DataSource({
  type: "mysql",
  host: "127.0.0.1",
  port: Number(process.env.PRIMARY_PORT),
  username: "app",
  password: "app",
  database: "shop",
  extra: { allowPublicKeyRetrieval: true }, // the test's server is on loopback
  entities: [Product],
  cache: { type: "ioredis", duration: 3600000, options: { host, port: Number(port), keyPrefix: "typeorm:" } },
});

async function list(request, response) {
  try {
    const where = { category_id: Number(request.url.slice(1)) };
    const products = await shop.getRepository(Product).find({ where, cache: true });
    response.end(products.map((product) => product.name).join("\n"));
  } catch (error) {
    response.writeHead(500).end(String(error));
  }
}

shop.initialize().then(() => {
  const [address, ownPort] = process.env.SITE_ADDRESS.split(":");
  http.createServer(list).listen(Number(ownPort), address);
});
