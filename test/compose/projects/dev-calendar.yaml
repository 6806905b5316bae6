version: "3.8"
services:
  calendar:
    image: example/calendar:1.4
    volumes:
      - data:/collections
    ports:
      - 5232:5232
    networks:
      - inner
    container_name: calendar-app
volumes:
  data:
networks:
  inner:
    driver: bridge
