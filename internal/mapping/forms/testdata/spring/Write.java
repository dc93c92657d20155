import com.alibaba.fastjson2.JSON;
import com.alibaba.fastjson2.JSONWriter;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.MapperFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.ObjectOutputStream;
import java.io.Serializable;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Date;
import java.sql.Timestamp;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;

/**
 * Writes what a Spring application caches. The mappers are set up as Spring Boot's own and as GenericJackson2JsonRedisSerializer's are. The rows stand here as the driver would
 * give them, in UTC.
 */
public class Write {
    public static class Product implements Serializable {
        public BigInteger id;
        public UUID uuid;
        public boolean isActive;
        public Integer stock;
        public BigDecimal price;
        public Float weight;
        public Double rating;
        public String name;
        public String status;
        public Object attrs;
        public Date released;
        public Timestamp seenAt;
        public Timestamp createdAt;
        public Timestamp updatedAt;
    }

    public static class Session {
        public Long userId = 3L;
        public java.util.Set<String> permissions = new java.util.HashSet<>(List.of("*:*:*"));
        public Map<Long, Object> limits = new TreeMap<>(Map.of(1L, (short) 2, 2L, (byte) 3, 3L, new java.util.Date(0)));
        public List<Product> products = new java.util.ArrayList<>(rows());
    }

    static Timestamp at(String utc) {
        return Timestamp.from(java.time.Instant.parse(utc));
    }

    static List<Product> rows() {
        Product a = new Product();
        a.id = BigInteger.ONE;
        a.uuid = UUID.fromString("0192f3a4-7c1b-7d0e-8a55-c0ffee00beef");
        a.isActive = true;
        a.stock = 12;
        a.price = new BigDecimal("10.50");
        a.weight = 1.234567f;
        a.rating = 0.1;
        a.name = "Käse <b>\"A&B\"</b> / 日本 🧀";
        a.status = "published";
        a.attrs = new TreeMap<>(Map.of("size", "XL", "tags", new java.util.ArrayList<>(List.of("a/b", "<c>")), "ratio", 0.5));
        a.released = Date.valueOf("2024-03-31");
        a.seenAt = at("2024-03-31T02:30:00Z");
        a.createdAt = at("2024-03-31T02:30:00.123456Z");
        a.updatedAt = at("2024-10-27T01:30:00Z");
        Product b = new Product();
        b.id = BigInteger.TWO;
        b.uuid = new UUID(0, 0);
        Product c = new Product();
        c.id = new BigInteger("9007199254740993");
        c.uuid = new UUID(-1, -1);
        c.isActive = true;
        c.stock = -7;
        c.price = new BigDecimal("10000000.00");
        c.weight = 100f;
        c.rating = 1e20;
        c.name = "";
        c.status = "draft";
        c.attrs = new java.util.ArrayList<>();
        c.released = Date.valueOf("1970-01-01");
        c.seenAt = at("1999-12-31T23:59:59Z");
        c.createdAt = at("2000-01-01T00:00:00Z");
        c.updatedAt = at("2038-01-01T00:00:00Z");
        return List.of(a, b, c);
    }

    public static void main(String[] args) throws IOException {
        java.util.TimeZone.setDefault(java.util.TimeZone.getTimeZone("UTC"));
        ObjectMapper boot = JsonMapper.builder().disable(MapperFeature.DEFAULT_VIEW_INCLUSION).disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)
                .disable(SerializationFeature.WRITE_DATES_AS_TIMESTAMPS, SerializationFeature.WRITE_DURATIONS_AS_TIMESTAMPS).build();
        ObjectMapper generic = new ObjectMapper();
        generic.activateDefaultTyping(generic.getPolymorphicTypeValidator(), ObjectMapper.DefaultTyping.NON_FINAL, JsonTypeInfo.As.PROPERTY);
        ObjectMapper typed = new ObjectMapper();
        typed.activateDefaultTyping(typed.getPolymorphicTypeValidator(), ObjectMapper.DefaultTyping.NON_FINAL);
        Path out = Path.of(args[0]);
        int row = 0;
        for (Product p : rows()) {
            row++;
            Files.write(out.resolve("spring." + row), boot.writeValueAsBytes(p));
            Files.write(out.resolve("spring-generic." + row), generic.writeValueAsBytes(p));
            Files.write(out.resolve("jackson-typed." + row), typed.writeValueAsBytes(p));
            Files.writeString(out.resolve("fastjson2." + row), JSON.toJSONString(p, JSONWriter.Feature.WriteClassName));
        }
        Session session = new Session();
        Files.write(out.resolve("jackson-typed.session"), typed.writeValueAsBytes(session));
        Files.writeString(out.resolve("fastjson2.session"), JSON.toJSONString(session, JSONWriter.Feature.WriteClassName));
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        try (ObjectOutputStream objects = new ObjectOutputStream(bytes)) {
            objects.writeObject(rows().get(0));
        }
        Files.write(out.resolve("foreign.java"), bytes.toByteArray());
    }
}
