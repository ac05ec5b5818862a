"""Prints what Django or SQLAlchemy reads from the table `tickets`. Usage: read.py ORM PORT"""

import sys
from datetime import datetime, timezone
from decimal import Decimal
from uuid import UUID

orm, port = sys.argv[1:]
ref = UUID("00000000-0000-4000-8000-00000000000a")
since = datetime(2026, 3, 2, tzinfo=timezone.utc)


def show(tickets):
    for t in tickets:
        print((t.key, t.ref, t.title, t.seats, t.price, t.paid, t.opened, t.closed, t.note))


def read_with_django():
    import django
    from django.conf import settings
    from django.db import models, transaction

    server = {"HOST": "127.0.0.1", "PORT": port, "NAME": "postgres", "USER": "postgres"}
    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **server}})
    django.setup()

    class Ticket(models.Model):
        key = models.TextField(primary_key=True, db_column="_key")
        ref = models.UUIDField()
        title = models.TextField()
        seats = models.IntegerField(null=True)
        price = models.DecimalField(max_digits=10, decimal_places=2)
        paid = models.BooleanField()
        opened = models.DateTimeField()
        closed = models.DateTimeField(null=True)
        note = models.TextField(null=True)

        class Meta:
            app_label = "shop"
            db_table = "tickets"
            managed = False

    tickets = Ticket.objects.order_by("key")
    show(tickets.all())
    show(tickets.filter(pk="a"))
    show(tickets.filter(ref=ref))
    show(tickets.filter(opened__gte=since, closed=None).exclude(paid=True)[:20])
    with transaction.atomic():
        print(tickets.filter(note=None).exists(), tickets.aggregate(models.Sum("price")))
        print("count", tickets.count())


def read_with_sqlalchemy():
    from sqlalchemy import DateTime, create_engine, func, select
    from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

    class Base(DeclarativeBase):
        type_annotation_map = {datetime: DateTime(timezone=True)}

    class Ticket(Base):
        __tablename__ = "tickets"
        key: Mapped[str] = mapped_column("_key", primary_key=True)
        ref: Mapped[UUID]
        title: Mapped[str]
        seats: Mapped[int | None]
        price: Mapped[Decimal]
        paid: Mapped[bool]
        opened: Mapped[datetime]
        closed: Mapped[datetime | None]
        note: Mapped[str | None]

    tickets = select(Ticket).order_by(Ticket.key)
    with Session(create_engine(f"postgresql+psycopg://postgres@127.0.0.1:{port}/postgres")) as session:
        show(filter(None, [session.get(Ticket, "a")]))
        show(session.scalars(tickets))
        # psycopg prepares a statement after five runs.
        for _ in range(7):
            show(session.scalars(tickets.where(Ticket.ref == ref)))
            session.commit()
        show(session.scalars(tickets.where(Ticket.opened >= since, Ticket.closed.is_(None), ~Ticket.paid).limit(20)))
        print("count", session.scalar(select(func.count()).select_from(Ticket)))


{"django": read_with_django, "sqlalchemy": read_with_sqlalchemy}[orm]()
